// Package commands has the requests that change the cluster. Each family of commands is a type, whose fields are all
// that it uses: Addresses, Drains, Transfers, Drills, Members, Trust, Recovery, Settings and Tracking. Cloud, Traffic and
// Recorder serve several of them. The types share one mutex, Changing, which serialises the requests that change or may
// silence the addresses.
//
// A command decides neither about the lease nor about the addresses. It asks the owner to move, and the leader to apply.
// Without --force it refuses a request that would leave no node serving the addresses (silencing.go).
//
// A new command is a method of one of these types, or of a new one that server.New builds, and a line in the server's
// routes.go. Package forward takes it to the leader.
package commands
