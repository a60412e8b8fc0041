//! The undo log, and everything that runs its undos: a live run, its reaper and `recoup heal`.
//!
//! docs/reference/recovery.md describes the behaviour. These are the rules of the design:
//!
//! **An undo identifies its target exactly.** For example, it identifies a process by its ID and start time, and an
//! object by its UID or the label `recoup.dev/created-by`.
//!
//! **Undos run in reverse order.** The exception is a setup's RBAC objects, which are deleted last, because a
//! controller needs them to finalize its resources.
//!
//! **The undo of a patch comes from a server-side dry run.** recoup therefore knows the affected fields before it
//! changes them.
//!
//! **No undo depends on Helm.** The undo lists the release's objects, so recoup can delete them itself. An undo that
//! is read from a cluster can start only `helm get` and `helm uninstall`, for a release with recoup's label.
//!
//! **After a crash or a lost response, an undo is repeated until it finds nothing to do.** The injecting command may
//! still be running on the node.
//!
//! **Ctrl-C waits for a running node action**, because Docker cannot cancel it. A second Ctrl-C prints what is still
//! being undone.
//!
//! **Finalizers normally stay in place.** After a failed experiment, recoup restarts the setup's Deployments in case
//! a controller is stuck. On its own clusters, it removes the finalizers of an exercise's objects after 40 s. It also
//! removes those of the samples if a local operator process was killed with the run.

mod belonging;
pub(crate) mod controllers;
pub mod heal;
pub(crate) mod in_flight;
pub(crate) mod order;
pub mod reaper;
pub(crate) mod restored;
pub mod undo_log;
