package netlab

// Inner makes a host without links, such as a container of h. It ends with the test.
func (h *Host) Inner(t TB) *Host {
	t.Helper()
	inner, err := h.lab.newHost(h.name+"in", h.num)
	if err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(func() {
		if err := inner.close(); err != nil {
			t.Errorf("%v", err)
		}
	})
	return inner
}
