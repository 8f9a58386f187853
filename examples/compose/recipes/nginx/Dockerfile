FROM splitbrain-example/debian
ADD files.tar /
COPY nginx.conf /etc/nginx/
COPY docker-entrypoint.sh /
RUN echo 'nginx:x:101:101::/nonexistent:/bin/false' >>/etc/passwd \
    && echo 'nginx:x:101:' >>/etc/group \
    && mkdir -p /docker-entrypoint.d /etc/nginx/conf.d /usr/share/nginx/html /var/lib/nginx /var/log/nginx \
    && echo 'server { listen 80; root /usr/share/nginx/html; }' >/etc/nginx/conf.d/default.conf \
    && echo 'nginx works' >/usr/share/nginx/html/index.html \
    && ln -s /dev/stdout /var/log/nginx/access.log \
    && ln -s /dev/stderr /var/log/nginx/error.log
EXPOSE 80
# This signal lets the workers finish their requests.
STOPSIGNAL SIGQUIT
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["nginx", "-g", "daemon off;"]
