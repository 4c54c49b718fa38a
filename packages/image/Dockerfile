# The context is target/packages, which packages/build fills. No step runs a program, so an image for another
# architecture needs no emulator.
FROM scratch
ARG TARGETARCH
LABEL org.opencontainers.image.title="Ringlog" org.opencontainers.image.licenses="Apache-2.0"
COPY linux-$TARGETARCH/ringlog /usr/bin/ringlog
COPY copyright /usr/share/doc/ringlog/copyright
# A new volume gets the owner of this folder.
COPY --chown=65532:65532 empty/ /
USER 65532:65532
VOLUME /data
# So every command finds the data at its default place, ./ringlog-data, whatever its arguments are.
WORKDIR /data
# A configuration file wins over this address.
ENV PATH=/usr/bin RINGLOG_DEFAULT_LISTEN=0.0.0.0:7171
EXPOSE 7171 9092 9644
HEALTHCHECK --interval=10s CMD ["ringlog", "health", "live"]
ENTRYPOINT ["ringlog"]
CMD ["serve"]
