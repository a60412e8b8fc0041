//! Tests on a kind node with cgroup v2. `scripts/kernel-test/run --nodes` starts them; see
//! docs/internals/kernel-test.md. They check every effect with Docker and the kernel's files, not with recoup.

mod actions;
mod boot;
mod node;
