#!/bin/sh
# Publishes the release of the current commit, unless an earlier run has done so. The release workflow runs this.
# Usage: publish-release.sh TAG NOTES-FILE FILE...
set -eu
tag=$1
notes=$(cat "$2")
shift 2
commit=$(git rev-parse HEAD)
origin="Built from commit $commit."

# A release stays a draft until it has all its files. If this request fails although the release exists, `create` fails too.
release=$(gh release view "$tag" --json isDraft,body --template '{{.isDraft}} {{.body}}') || release=

case $release in
false*"$origin"*)
    echo "the release $tag is already published"
    ;;
false*)
    echo "error: the release $tag exists, but its notes do not name commit $commit;" \
        'release a new version, or delete that release if it has no files' >&2
    exit 1
    ;;
*)
    printf '%s\n\n%s\n' "$notes" "$origin" | gh release create "$tag" --verify-tag --title "$tag" --notes-file - "$@"
    ;;
esac
