FROM splitbrain-example/debian
ADD files.tar /
RUN echo 'postgres:x:999:999::/var/lib/postgresql:/bin/bash' >>/etc/passwd \
    && echo 'postgres:x:999:' >>/etc/group \
    && ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/ \
    && echo "listen_addresses = '*'" | tee -a /usr/share/postgresql/*/postgresql.conf.sample \
    && install -d -o postgres -g postgres -m 1777 /var/lib/postgresql /var/lib/postgresql/data \
    && install -d -o postgres -g postgres -m 3777 /run/postgresql \
    && mkdir /docker-entrypoint-initdb.d
COPY docker-entrypoint.sh /usr/local/bin/
ENV LANG=C.UTF-8 PGDATA=/var/lib/postgresql/data
VOLUME /var/lib/postgresql/data
EXPOSE 5432
# SIGTERM would wait for all clients to disconnect.
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]
