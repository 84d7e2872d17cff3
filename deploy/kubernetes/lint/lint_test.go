// Package lint holds the manifests against the API types of Kubernetes. It is a module of its own,
// so that raftvip does not depend on them.
package lint

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
)

// TestManifestsPassStrictValidation decodes each as the API server does with strict field validation.
func TestManifestsPassStrictValidation(t *testing.T) {
	scheme := runtime.NewScheme()
	paths, err := filepath.Glob("../*.yaml")
	if err = errors.Join(err, core.AddToScheme(scheme), apps.AddToScheme(scheme)); err != nil || len(paths) == 0 {
		t.Fatalf("%d manifests: %v", len(paths), err)
	}
	strict := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme, json.SerializerOptions{Yaml: true, Strict: true})
	for _, path := range paths {
		manifest, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := strict.Decode(manifest, nil, nil); err != nil {
			t.Errorf("%s: %v", path, err)
		}
		misspelt := bytes.Replace(manifest, []byte("hostNetwork:"), []byte("hostnetwork:"), 1)
		if _, _, err := strict.Decode(misspelt, nil, nil); !runtime.IsStrictDecodingError(err) {
			t.Errorf("%s with a misspelt field: %v", path, err)
		}
	}
}
