# docker build -t raftoral . (docs/operating/containers.md)
#
# Built with the toolchain's image, run on a small one: the program carries the Swift runtime and its C libraries, and
# needs nothing but the C and C++ runtime libraries of Debian. With --allow-url or an archive in S3 it also loads libcurl.
FROM swift:6.3-bookworm AS build
WORKDIR /src
COPY . .
RUN scripts/deps.sh make && make dist

FROM debian:12-slim
RUN apt-get update -q \
    && apt-get install -y -q --no-install-recommends libstdc++6 tzdata libcurl4 ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 5001 --home-dir /data raftoral \
    && install -d -o raftoral -g raftoral -m 700 /data
COPY --from=build /src/.build/dist/raftoral /usr/local/bin/raftoral
USER raftoral
VOLUME /data
# A node without --data-dir keeps its data there. A WORKDIR would change what a relative --data-dir means.
ENV HOME=/data
EXPOSE 5001 7233
STOPSIGNAL SIGTERM
ENTRYPOINT ["raftoral"]
CMD ["--help"]
