package config

import (
	"reflect"
	"slices"
	"strings"
)

// Supported lists the keywords that have an effect, by block.
func Supported() map[string][]string { return byBlock(supported()) }

// SupportedVRRP lists those that have one only where an instance speaks VRRP.
func SupportedVRRP() map[string][]string { return byBlock(new(loader).supportedVRRP()) }

// Keywords lists all of keepalived's that are known, by block. Of a family such as lvs_* nothing is
// listed.
func Keywords() map[string][]string {
	out := map[string][]string{}
	for _, all := range []map[string][]string{Supported(), SupportedVRRP()} {
		for block, keywords := range all {
			out[block] = append(out[block], keywords...)
		}
	}
	for ctx, keywords := range noEffectTable {
		for k := range keywords {
			if !strings.Contains(k, "*") {
				out[string(ctx)] = append(out[string(ctx)], k)
			}
		}
	}
	for _, block := range contexts {
		if block.own() {
			delete(out, string(block))
		}
	}
	for _, block := range []string{"top level", "vrrp_instance"} {
		out[block] = slices.DeleteFunc(out[block], func(k string) bool {
			return context(k).own() || slices.Contains([]string{"vrrp", "announce", "on_announce_failure", "drain_connections", "tickle_connections"}, k)
		})
	}
	return out
}

// Fields are the fields that have the values of keywords, by block.
func Fields() map[string]map[string]string {
	out := map[string]map[string]string{}
	add(out, ctxGlobal, globalSettings)
	add(out, ctxRegister, registerSettings)
	add(out, ctxTLS, tlsSettings)
	add(out, ctxRaft, raftSettings)
	add(out, ctxScript, scriptSettings)
	add(out, ctxProcess, processSettings)
	add(out, ctxFile, fileSettings)
	add(out, ctxCloud, cloudSettings)
	add(out, ctxBGP, bgpSettings)
	add(out, ctxNeighbor, neighborSettings)
	add(out, ctxBFD, bfdSettings)
	add(out, ctxProbe, probeSettings)
	add(out, ctxInstance, instanceSettings)
	add(out, ctxInstance, vrrpSettings)
	add(out, ctxGlobal, mailSettings)
	add(out, ctxRaft, raftMailSettings)
	add(out, ctxInstance, hookSettings)
	add(out, ctxSync, hookSettings)
	add(out, ctxGlobal, garpSettings("vrrp_"))
	add(out, ctxInstance, garpSettings(""))
	return out
}

func add[T any](out map[string]map[string]string, block context, settings []setting[T]) {
	if out[string(block)] == nil {
		out[string(block)] = map[string]string{}
	}
	for _, s := range settings {
		out[string(block)][s.keyword] = fieldOf(reflect.TypeFor[T](), s.field)
	}
}

func byBlock(table keywordTable) map[string][]string {
	out := map[string][]string{}
	for ctx, keywords := range table {
		for k := range keywords {
			out[string(ctx)] = append(out[string(ctx)], k)
		}
	}
	return out
}

// fieldOf returns "Type.Field" for a field of t, or of a struct in t. It returns "" if there is none.
func fieldOf(t reflect.Type, name string) string {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return ""
	}
	if f, ok := t.FieldByName(name); ok && len(f.Index) == 1 {
		return t.Name() + "." + name
	}
	for f := range t.Fields() {
		if f.Type.Kind() == reflect.Struct {
			if found := fieldOf(f.Type, name); found != "" {
				return found
			}
		}
	}
	return ""
}
