FROM splitbrain-example/debian
ADD files.tar /
RUN echo 'redis:x:999:999::/data:/bin/sh' >>/etc/passwd \
    && echo 'redis:x:999:' >>/etc/group \
    && install -d -o redis -g redis /data
COPY docker-entrypoint.sh /usr/local/bin/
VOLUME /data
WORKDIR /data
EXPOSE 6379
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]
