# All supported Kubernetes versions: `--kubernetes`, the live tests in CI and the documentation use this list.
#
# image   the tag of the node image. A tag may be rebuilt, so kind guarantees only the pair of tag and digest.
# kind    the kind release whose notes list this image. Other releases may run it, without a guarantee:
#         Kubernetes 1.36 and newer need kind 0.32 (kubeadm's v1beta4 configuration), and so does
#         `kind load` with images built by kind 0.32 and newer (newer containerd).
# Kubernetes 1.35 and newer need a host with cgroup v2.
#
# Digests of 1.34 to 1.37: release notes of kind 0.33.0. Digest of 1.33: kind 0.29.0's default image.
# It is not confirmed that kind 0.33 runs the 1.33 image, so CI uses the release for which it was built.
default: "1.36"
# The kind release that scripts/setup downloads, with the published SHA-256 of its binaries.
kind:
  release: v0.33.0
  amd64: aee6151561422756b764a4ae28e7f44cda5af5a9eead3cc9985112b1de8d8e0d
  arm64: 20022bee6cfcd5086cb7234d218e3454e6090022f2a8f55d1fa7fcf42c3867a2
versions:
  - kubernetes: "1.33"
    image: kindest/node:v1.33.1
    digest: sha256:050072256b9a903bd914c0b2866828150cb229cea0efe5892e2b644d5dd3b34f
    kind: v0.29.0
  - kubernetes: "1.34"
    image: kindest/node:v1.34.11
    digest: sha256:44e222ee2132dab25ff87301682f89eb82c7880ea3a1bf543bfe9708fd08d67d
    kind: v0.33.0
  - kubernetes: "1.35"
    image: kindest/node:v1.35.8
    digest: sha256:07b2536e30b803ed61d1677a79df6115f798ce64c80f9e22f6ed45afd09323c0
    kind: v0.33.0
  - kubernetes: "1.36"
    image: kindest/node:v1.36.4
    digest: sha256:099e049362a1526b2db71494e1947aae99bd16290d7c895f2b7ea312e3cbfaed
    kind: v0.33.0
  - kubernetes: "1.37"
    image: kindest/node:v1.37.0
    digest: sha256:a1ed56cfb0e7b93589bdf97c8cd566405a265939e3620fc4f5de89adff580ae5
    kind: v0.33.0
