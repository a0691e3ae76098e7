#!/bin/sh
# Makes the image bench-dotnet, without a network, from the folder of a .NET SDK:
#
#     micromamba create -y -p /tmp/dotnet -c conda-forge dotnet
#     make-image.sh /tmp/dotnet/lib/dotnet
set -eu
sdk=$(realpath "${1:?usage: make-image.sh DOTNET_ROOT}")
here=$(dirname "$0")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=true DOTNET_NOLOGO=1
export DOTNET_GENERATE_ASPNET_CERTIFICATE=false DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 DOTNET_CLI_HOME="$work"

mkdir -p "$work/source" "$work/root/dotnet" "$work/root/tmp" "$work/root/lib" "$work/root/lib64"
cp "$here/Sets.cs" "$here/Sets.csproj" "$work/source"
echo '<configuration><packageSources><clear /></packageSources></configuration>' >"$work/source/nuget.config"
"$sdk/dotnet" build "$work/source" --configuration Release --disable-build-servers --output "$work/root/app"

cp -RL "$sdk/dotnet" "$sdk/host" "$sdk/shared" "$work/root/dotnet"
ldd "$sdk/dotnet" "$sdk"/shared/*/*/*.so | awk '$3 ~ /^\// { print $3 }' | sort -u | xargs -I{} cp -fL {} "$work/root/lib"
loader=$(ldd "$sdk/dotnet" | awk '$1 ~ /^\// { print $1 }')
cp -fL "$loader" "$work/root$loader"
tar -C "$work/root" --owner=0 --group=0 -c . | docker import - bench-dotnet
