package inetsum

import "testing"

func TestOf(t *testing.T) {
	for name, tt := range map[string]struct {
		packet []byte
		want   uint16
	}{
		"RFC 1071, section 3": {[]byte{0, 1, 0xf2, 3, 0xf4, 0xf5, 0xf6, 0xf7}, ^uint16(0xddf2)},
		"odd length":          {[]byte{0, 1, 0xf2}, ^uint16(0xf201)},
		"two carries":         {[]byte{0xff, 0xff, 0xff, 0xff, 0, 1}, ^uint16(1)},
		"all ones":            {[]byte{0xff, 0xff}, 0},
	} {
		if got := Of(tt.packet); got != tt.want {
			t.Errorf("%s: %#x, want %#x", name, got, tt.want)
		}
	}
}
