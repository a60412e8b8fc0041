# recoup with kind, Helm, kubectl and the Docker CLI, for hosts on which only containers can reach the nodes' addresses.
# See docs/guide/install.md. To build the image, run this in the root of the repository:
#   docker build --tag recoup --file scripts/container/Dockerfile .
FROM rust:1.100-trixie AS build
# kind needs the Docker CLI. The timer that unpauses a node is a shell script, which BusyBox runs.
RUN apt-get update && apt-get install --yes --no-install-recommends busybox docker-cli kubectl
# Debian has no Helm.
ARG HELM=v3.19.0
RUN cd /tmp && archive=helm-$HELM-linux-$(dpkg --print-architecture).tar.gz && \
    curl --fail --silent --show-error --remote-name-all "https://get.helm.sh/$archive" "https://get.helm.sh/$archive.sha256sum" && \
    sha256sum --check "$archive.sha256sum" && \
    tar --extract --file "$archive" --directory /usr/local/bin --strip-components 1 --wildcards '*/helm'
WORKDIR /src
COPY . .
RUN scripts/setup --kind
RUN cargo install --locked --path harness/cli --features etcd-client
# Collect the binaries, their shared libraries, and the public CA certificates.
RUN mkdir -p /image/usr/bin /image/tmp /image/root && chmod 1777 /image/tmp && ln -s usr/bin /image/bin && \
    for name in busybox docker helm kind kubectl recoup; do cp "$(command -v $name)" /image/usr/bin || exit; done && \
    cp --parents --dereference $(ldd /image/usr/bin/* | grep -o '/lib[^ ]*' | sort -u) \
        /etc/ssl/certs/ca-certificates.crt /image && \
    busybox --install -s /image/usr/bin

FROM scratch
COPY --from=build /image /
ENV HOME=/root
WORKDIR /data
ENTRYPOINT ["recoup"]
