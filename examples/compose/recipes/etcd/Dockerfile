# This image has no shell: only etcd, etcdctl and the C library.
FROM scratch
ADD files.tar folders.tar /
EXPOSE 2379 2380
CMD ["/usr/bin/etcd"]
