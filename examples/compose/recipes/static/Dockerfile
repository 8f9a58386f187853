# This image has one file.
FROM scratch
COPY server /
USER 65534:65534
EXPOSE 8080
HEALTHCHECK --interval=2s --timeout=2s CMD ["/server", "--check"]
ENTRYPOINT ["/server"]
