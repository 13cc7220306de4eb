# An image that contains only the program and the public root certificates. Build it from the repository root.
FROM golang:1.27 AS build
WORKDIR /gstate
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -o /out/gstate ./cmd/node/gstate && mkdir /out/data

FROM scratch
COPY --from=build /out/gstate /gstate
# S3 over HTTPS needs these. For a private CA, mount its file and name it in AWS_CA_BUNDLE.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
# A new volume inherits the owner of the directory that it is mounted on.
COPY --from=build --chown=65532:65532 /out/data /data
USER 65532:65532
ENV GSTATE_DATA=/data/member GSTATE_LISTEN=:7000 GSTATE_HTTP=:8000 GSTATE_LOG_JSON=true
VOLUME /data
EXPOSE 7000 8000
ENTRYPOINT ["/gstate"]
CMD ["run"]
