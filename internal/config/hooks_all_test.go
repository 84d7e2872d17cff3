package config

import (
	"reflect"
	"testing"
)

func TestAllListsEachHook(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Hooks]()) {
		if field.Type != reflect.TypeFor[*Hook]() {
			continue
		}
		var hooks Hooks
		hook := &Hook{Keyword: field.Name}
		reflect.ValueOf(&hooks).Elem().FieldByIndex(field.Index).Set(reflect.ValueOf(hook))
		if all := hooks.All(); len(all) != 1 || all[0] != hook {
			t.Errorf("with only %s, All returns %v", field.Name, all)
		}
	}
}
