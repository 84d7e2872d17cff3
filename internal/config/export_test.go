package config

import (
	"net/mail"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// Supported lists the keywords that have an effect, by block.
func Supported() map[string][]string { return byBlock(supported) }

// SupportedVRRP lists those that have one only where an instance speaks VRRP.
func SupportedVRRP() map[string][]string { return byBlock(supportedVRRP) }

// Keywords lists all of keepalived's that are known, by block.
func Keywords() map[string][]string {
	out := map[string][]string{}
	for _, all := range []map[string][]string{Supported(), SupportedVRRP()} {
		for block, keywords := range all {
			out[block] = append(out[block], keywords...)
		}
	}
	for ctx, keywords := range noEffectTable {
		for k := range keywords {
			out[string(ctx)] = append(out[string(ctx)], k)
		}
	}
	for _, block := range contexts {
		if block.own() {
			delete(out, string(block))
		}
	}
	for _, block := range []string{"top level", "vrrp_instance"} {
		out[block] = slices.DeleteFunc(out[block], func(k string) bool {
			own := []string{"vrrp", "announce", "on_announce_failure", "drain_connections", "tickle_connections", "knock_ports"}
			return context(k).own() || slices.Contains(own, k)
		})
	}
	return out
}

func byBlock(table func(context) keywords) map[string][]string {
	out := map[string][]string{}
	for _, ctx := range contexts {
		if names := table(ctx).names(); names != nil {
			out[string(ctx)] = names
		}
	}
	return out
}

// everyBlock has one block of each kind.
const everyBlock = `
raft {
	tls { cert /c ; key /k }
	register { key /k }
}
vrrp_script s { script /bin/true }
vrrp_track_process p { process p }
track_file f { file /f }
cloud c { driver aws }
probe p { listen :61000 }
bgp b { local_as 1 ; neighbor 192.0.2.1 { remote_as 1 ; bfd { } } }
vrrp_instance a { vrrp hybrid ; interface eth0 ; virtual_router_id 1 ; virtual_ipaddress { 192.0.2.10 } }
vrrp_instance b { announce probe p ; virtual_ipaddress { 192.0.2.11 } }
vrrp_sync_group g { group { b } }
`

// Fields returns the field that has the value of each keyword, as "Type.Field", by block. It changes
// one field after the other, and takes the first one that changes what the keyword shows.
func Fields(t *testing.T) map[string]map[string]string {
	c, diags := LoadBytes("x", []byte(strings.ReplaceAll(everyBlock, " ; ", "\n")), Options{HostName: "lb1"})
	if c == nil {
		t.Fatal(diags)
	}
	out, before := map[string]map[string]string{}, show(c).settings
	changeEach(reflect.ValueOf(c), "", func(field string) {
		for block, after := range show(c).settings {
			words := strings.Fields(block)
			kind := words[(len(words)-1)/2*2] // names and keywords alternate
			if words[0] == "raft" {
				kind = words[len(words)-1]
			}
			if out[kind] == nil {
				out[kind] = map[string]string{}
			}
			for _, s := range onlyIn(after, before[block]) {
				if before[block] != nil && out[kind][s.key] == "" {
					out[kind][s.key] = field
				}
			}
		}
	})
	return out
}

// changeEach gives each field below v another value, calls changed, and restores the field.
func changeEach(v reflect.Value, field string, changed func(field string)) {
	other := reflect.New(v.Type()).Elem()
	switch old := v.Interface().(type) {
	case Pos:
		return
	case netip.Addr:
		other.Set(reflect.ValueOf(netip.MustParseAddr("198.51.100.1")))
	case netip.AddrPort:
		other.Set(reflect.ValueOf(netip.AddrPortFrom(old.Addr(), 1)))
	case mail.Address:
		other.Set(reflect.ValueOf(mail.Address{Address: "other"}))
	case []string:
		other.Set(reflect.ValueOf([]string{"other"}))
	default:
		switch kind := v.Kind(); {
		case kind == reflect.Struct:
			for f, inner := range v.Fields() {
				if f.IsExported() {
					changeEach(inner, v.Type().Name()+"."+f.Name, changed)
				}
			}
			return
		case kind == reflect.Slice:
			for i := range v.Len() {
				changeEach(v.Index(i), field, changed)
			}
			return
		case kind == reflect.Pointer && !v.IsNil():
			changeEach(v.Elem(), field, changed)
			return
		case kind == reflect.Pointer:
			other.Set(reflect.New(v.Type().Elem()))
		case kind == reflect.String:
			other.SetString("other:1")
		case kind == reflect.Bool:
			other.SetBool(!v.Bool())
		case v.CanInt():
			other.SetInt(v.Int() + 2)
		case v.CanUint():
			other.SetUint(v.Uint() + 2)
		}
	}
	old := reflect.ValueOf(v.Interface())
	v.Set(other)
	changed(field)
	v.Set(old)
}
