package config_test

import (
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

func TestTrackFileIsParsed(t *testing.T) {
	for lines, want := range map[string]config.File{
		"":                                       {Weight: 1},
		"weight -2 reverse":                      {Weight: -2, Reverse: true},
		"init_file":                              {Weight: 1, Init: true},
		"init_file -5":                           {Weight: 1, Init: true, InitValue: -5},
		"weight 0\ninit_file 5 overwrite":        {Init: true, InitValue: 5, Overwrite: true},
		"init_file 7 overwrite\ninit_file 8\n#x": {Weight: 1, Init: true, InitValue: 8},
	} {
		text := "track_file f {\nfile /run/f\n" + lines + "\n}\nvrrp_instance I {\nno_virtual_ipaddress\nvirtual_router_id 1\ntrack_file {\nf\n}\n}"
		c, diags := config.LoadBytes("x", []byte(text), machine())
		if config.HasErrors(diags) {
			t.Errorf("%s: %s", lines, list(diags))
			continue
		}
		got := *c.TrackedFiles[0]
		want.Pos, want.InitPos, want.Name, want.Path = got.Pos, got.InitPos, "f", "/run/f"
		if got != want {
			t.Errorf("%s: got %+v, want %+v", lines, got, want)
		}
		if ref := c.Instances[0].TrackFiles[0]; ref.Weight != want.Weight || ref.Reverse != want.Reverse {
			t.Errorf("%s: tracked as %+v", lines, ref)
		}
	}
}
