// Prints Docker's default seccomp profile, with io_uring allowed. go.mod has the version of that profile.
//
// containerd ignores the conditions of Docker's format, and would allow mount(2) and bpf(2) to all. So the output has no
// conditions: it is the profile for a container without capabilities, on amd64 and arm64.
//
// Usage, in this folder: go run . > ringlog.json
package main

import (
	"encoding/json"
	"log"
	"os"
	"slices"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// isNeeded says whether a rule holds for a container without capabilities, on amd64 or arm64.
func isNeeded(rule *seccomp.Syscall) bool {
	only := rule.Includes
	if only == nil {
		return true
	}
	isOurs := slices.Contains(only.Arches, "amd64") || slices.Contains(only.Arches, "arm64")
	return len(only.Caps) == 0 && (len(only.Arches) == 0 || isOurs)
}

func main() {
	profile := seccomp.DefaultProfile()
	profile.ArchMap, profile.Architectures = nil, []specs.Arch{specs.ArchX86_64, specs.ArchAARCH64}
	profile.Syscalls = slices.DeleteFunc(profile.Syscalls, func(rule *seccomp.Syscall) bool { return !isNeeded(rule) })
	for _, rule := range profile.Syscalls {
		rule.Includes, rule.Excludes = nil, nil
	}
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
