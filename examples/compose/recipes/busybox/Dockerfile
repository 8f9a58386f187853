# Debian has no BusyBox for musl. So BusyBox is static, and `ask` uses musl's loader and resolver.
FROM scratch
COPY busybox ask /bin/
COPY ld-musl-x86_64.so.1 /lib/
RUN ["/bin/busybox", "--install", "-s", "/bin"]
RUN mkdir -p /etc /home /root && mkdir -m 1777 /tmp \
    && printf '%s\n' root:x:0:0::/root:/bin/sh nobody:x:65534:65534::/home:/bin/false >/etc/passwd \
    && printf '%s\n' root:x:0: nobody:x:65534: >/etc/group
CMD ["sh"]
