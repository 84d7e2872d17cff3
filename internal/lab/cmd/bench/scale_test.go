package main

import "testing"

func TestExponentOfAScalingCurve(t *testing.T) {
	curve := []point{{Size: 1}, {Size: 10}, {Size: 100}}
	for want, y := range map[string]func(point) float64{
		"0.00": func(point) float64 { return 7 },
		"1.00": func(p point) float64 { return float64(max(3*p.Size, 20)) },
		"2.00": func(p point) float64 { return float64(p.Size * p.Size) },
		"-":    func(point) float64 { return 0 },
	} {
		if got := exponent(curve, y); got != want {
			t.Errorf("exponent %s, want %s", got, want)
		}
	}
}
