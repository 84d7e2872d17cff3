package route

// keep counts the items of Config.Kept as added.
func (k *Reconciler) keep() {
	if k.Kept != nil {
		k.put = append(k.put, k.Kept()...)
	}
}

// Added names the items that the Keeper has added and not removed, for Config.Kept of the next process.
func (k *Reconciler) Added() (names []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, i := range k.added {
		names = append(names, i.String())
	}
	return names
}
