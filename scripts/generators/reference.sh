#!/usr/bin/env bash
# Writes the reference of the Swift API as web pages, with the toolchain's DocC.
# `swift package dump-symbol-graph` ignores traits and fetches packages, so the symbols come from the built modules.
#   reference.sh BUILT OUTPUT    the folder of a build that has the module Raftoral, and the folder of the pages
set -euo pipefail
shopt -s nullglob
cd "$(dirname "$0")/../.."
(($# == 2)) || { echo "usage: $0 BUILT OUTPUT (or 'make reference')" >&2; exit 64; }
built=$(realpath "$1") output=$2
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

triple=$(swift -print-target-info | sed -n 's/.*"triple": "\(.*\)".*/\1/p')
search=(-I "$built/Modules")
for map in "$built"/*.build/module.modulemap "$PWD"/CSystemShims/*/{,include/}module.modulemap; do
    search+=(-Xcc "-fmodule-map-file=$map")
done
for headers in "$PWD"/{CSystemShims,Sources/*}/*/include; do search+=(-Xcc "-I$headers"); done

# A module can link to those before it.
archives=()
for folder in Telemetry Model Access Runtime Raftoral; do
    module=Raftoral${folder#Raftoral}
    mkdir "$scratch/$module"
    swift symbolgraph-extract -module-name "$module" -target "$triple" "${search[@]}" -output-dir "$scratch/$module" \
        -minimum-access-level public -skip-inherited-docs -emit-extension-block-symbols \
        -experimental-allowed-reexported-modules=RaftoralAccess,RaftoralCredentials,RaftoralClient,RaftoralWorker
    docc convert Sources/*/"$folder"/*.docc --additional-symbol-graph-dir "$scratch/$module" \
        --fallback-display-name "$module" --fallback-bundle-identifier "$module" --output-path "$scratch/$module.doccarchive" \
        --enable-experimental-external-link-support "${archives[@]/#/--dependency=}" --disable-parameters-and-returns-validation
    archives+=("$scratch/$module.doccarchive")
done
rm -rf "$output"
docc merge "${archives[@]}" --synthesized-landing-page-name Raftoral --output-path "$output"
echo "see them by: python3 -m http.server -d $output, at /documentation"
