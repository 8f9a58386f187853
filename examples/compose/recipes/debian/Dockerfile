# The base of the images with a shell: glibc, Bash, the core utilities and gosu.
FROM scratch
ADD files.tar folders.tar /
RUN mkdir -p /etc /home /root /run /var/cache /var/lib /var/log /usr/local/bin \
    && mkdir -m 1777 /var/tmp \
    && ln -s /run /var/run \
    && ln -s mawk /usr/bin/awk \
    && cp /usr/share/base-passwd/passwd.master /etc/passwd \
    && cp /usr/share/base-passwd/group.master /etc/group \
    && cp /usr/share/libc-bin/nsswitch.conf /etc/ \
    && rm -r /usr/share/base-passwd \
    && ldconfig
CMD ["bash"]
