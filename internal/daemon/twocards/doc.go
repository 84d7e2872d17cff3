// Package twocards holds only tests: whole daemons with two network cards, of which one fails.
package twocards
