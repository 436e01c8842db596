#!/usr/bin/env bash
# Compiles the TypeScript SDK into SDKs/TypeScript/dist, unless that is newer than its sources. It needs no registry of npm.
# Programs in this repository find the package with NODE_PATH=.build/node_modules.
set -euo pipefail
cd "$(dirname "$0")/../.."
sdk=SDKs/TypeScript modules=.build/node_modules descriptors=SDKs/Python/raftoral/_wire/messages.binpb
# Of two callers one builds it, and the other waits.
exec 9<$sdk/package.json
flock 9
stamp=$modules/.built inputs=("$sdk/src" "$sdk/tsconfig.json" "$descriptors" scripts/generators/sdk_schema.py scripts/packaging/*typescript*)
if [ -e $stamp ] && [ -d $sdk/dist ] && [ -z "$(find "${inputs[@]}" -newer $stamp)" ]; then exit; fi
scripts/deps.sh node-typescript 9<&-

# Debian has the types of Node.js within its package nodejs, which another Node.js may have replaced.
if [ ! -d $modules/@types/node ]; then
    unpacked=$(mktemp -d) types=/usr/share/nodejs/@types/node
    trap 'rm -rf "$unpacked"' EXIT
    if [ ! -d $types ]; then
        chmod a+rwx "$unpacked"
        fetch() { (cd "$unpacked" && apt-get download -qq "nodejs=$(apt-cache madison nodejs | awk '/dfsg/ && !seen++ { print $3 }')"); }
        fetch || { apt-get update -qq && fetch; }
        dpkg-deb --extract "$unpacked"/*.deb "$unpacked"
        types=$unpacked$types
    fi
    mkdir -p $modules/@types
    cp -r "$types" $modules/@types/
fi
ln -sfn ../../$sdk $modules/raftoral
"$(scripts/venv.sh Examples)" -B scripts/generators/sdk_schema.py $descriptors >$sdk/src/wire/schema.ts
rm -rf $stamp $sdk/dist
/usr/bin/tsc --project $sdk
# The public types need only AbortSignal, which a project without @types/node has from the DOM.
sed -i '/<reference types="node"/d' $sdk/dist/*.d.ts
NODE_PATH=/usr/share/nodejs node scripts/packaging/typescript-modules.js $sdk
touch $stamp
