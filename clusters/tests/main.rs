//! Tests of the providers through their public interface.

#[cfg(target_os = "linux")]
mod cgroup_v2;
mod kind_live;
#[cfg(target_os = "linux")]
mod kind_stand_ins;
mod kubeconfigs;
mod shapes;
