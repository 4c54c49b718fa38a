// Prints Docker's default seccomp profile, with io_uring allowed. go.mod has the version of that profile.
//
// Usage, in this folder: go run . > ringlog.json
package main

import (
	"encoding/json"
	"log"
	"os"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
)

func main() {
	profile := seccomp.DefaultProfile()
	profile.Syscalls = append(profile.Syscalls, &seccomp.Syscall{
		LinuxSyscall: specs.LinuxSyscall{
			Names:  []string{"io_uring_enter", "io_uring_register", "io_uring_setup"},
			Action: specs.ActAllow,
		},
		Comment: "Added for Ringlog. All other rules are Docker's: github.com/moby/profiles, Apache License 2.0.",
	})
	encoder := json.NewEncoder(os.Stdout)
	encoder.SetIndent("", "\t")
	if err := encoder.Encode(profile); err != nil {
		log.Fatal(err)
	}
}
