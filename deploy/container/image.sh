#!/bin/sh
# image.sh ARCH VERSION ARCHIVE FILE...: writes the container image localhost/raftvip:VERSION to
# ARCHIVE. Each executable FILE goes to /usr/sbin, any other to /usr/share/doc/raftvip. The same
# files and SOURCE_DATE_EPOCH give the same bytes. It needs neither root nor a container engine.
#
# The archive is an OCI image layout with one layer. It also has the manifest.json that
# "docker load" needs.
set -eu
[ $# -ge 4 ] || { echo "usage: image.sh ARCH VERSION ARCHIVE FILE..." >&2; exit 2; }
arch=$1 version=$2 archive=$3
shift 3
created=$(date --utc --date="@$SOURCE_DATE_EPOCH" +%Y-%m-%dT%H:%M:%SZ)
# A package version may contain + and ~, a tag may not.
name=localhost/raftvip:$(echo "$version" | tr '+~' '_-')

umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root layout=$work/layout

# pack DIR writes a tar archive of DIR that says nothing about this machine.
pack() {
	(cd "$1" && LC_ALL=C ls | tar --create --format=ustar --sort=name --owner=0 --group=0 --numeric-owner \
		--mtime="@$SOURCE_DATE_EPOCH" --files-from=-)
}

# digest NAME prints the SHA-256 of a file in the work directory.
digest() { sha256sum <"$work/$1" | cut -d' ' -f1; }

# descriptor NAME TYPE prints the JSON members that refer to a file in the work directory.
descriptor() {
	printf '"mediaType": "application/vnd.oci.image.%s", "digest": "sha256:%s", "size": %s' \
		"$2" "$(digest "$1")" "$(stat -c %s "$work/$1")"
}

mkdir -p "$root/etc/raftvip" "$root/run/raftvip" "$root/var/lib" "$layout/blobs/sha256"
mkdir -m 700 "$root/var/lib/raftvip"
mkdir -m 1777 "$root/tmp"
# The daemon looks up the user of each check script.
printf 'root:x:0:0::/:\nnobody:x:65534:65534::/:\n' >"$root/etc/passwd"
printf 'root:x:0:\nnogroup:x:65534:\n' >"$root/etc/group"
for file; do
	if [ -x "$file" ]; then
		install -D -m 755 -t "$root/usr/sbin" "$file"
	else
		install -D -m 644 -t "$root/usr/share/doc/raftvip" "$file"
	fi
done
pack "$root" >"$work/layer"
gzip --no-name --keep "$work/layer"

cat >"$work/config" <<END
{
  "created": "$created",
  "architecture": "$arch",
  "os": "linux",
  "config": {
    "Entrypoint": ["/usr/sbin/raftvip"],
    "Cmd": ["run"],
    "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
    "ExposedPorts": {"7355/tcp": {}, "7355/udp": {}},
    "Labels": {
      "org.opencontainers.image.title": "raftvip",
      "org.opencontainers.image.version": "$version",
      "org.opencontainers.image.licenses": "Apache-2.0"
    }
  },
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(digest layer)"]},
  "history": [{"created": "$created", "created_by": "deploy/container/image.sh"}]
}
END
cat >"$work/manifest" <<END
{
  "schemaVersion": 2,
  "mediaType": "application/vnd.oci.image.manifest.v1+json",
  "config": {$(descriptor config config.v1+json)},
  "layers": [{$(descriptor layer.gz layer.v1.tar+gzip)}]
}
END
cat >"$layout/index.json" <<END
{
  "schemaVersion": 2,
  "mediaType": "application/vnd.oci.image.index.v1+json",
  "manifests": [{
    $(descriptor manifest manifest.v1+json),
    "platform": {"architecture": "$arch", "os": "linux"},
    "annotations": {"io.containerd.image.name": "$name", "org.opencontainers.image.ref.name": "$name"}
  }]
}
END
cat >"$layout/manifest.json" <<END
[{"Config": "blobs/sha256/$(digest config)", "RepoTags": ["$name"], "Layers": ["blobs/sha256/$(digest layer.gz)"]}]
END
echo '{"imageLayoutVersion": "1.0.0"}' >"$layout/oci-layout"
for blob in layer.gz config manifest; do
	mv "$work/$blob" "$layout/blobs/sha256/$(digest $blob)"
done
pack "$layout" >"$work/archive"
mv "$work/archive" "$archive"
