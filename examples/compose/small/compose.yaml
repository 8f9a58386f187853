# A visitor fetches a page and counts its visits in Redis. `../images static redis busybox` builds
# the images.
services:
  web:
    image: splitbrain-example/static
    env_file: settings.env
    networks:
      front:
        ipv4_address: 172.29.53.10

  redis:
    image: splitbrain-example/redis
    command: --appendonly yes
    healthcheck:
      test: ["CMD", "redis-cli", "ping"]
      interval: 2s
    networks:
      back:
        aliases: [counter]

  visitor:
    image: splitbrain-example/busybox
    command:
      - sh
      - -c
      - |
        trap exit TERM
        while sleep 1; do
          wget -q -O page http://www.example.test:8080/ && grep -qx "$$GREETING" page &&
            visits=$$(ask counter 6379 'INCR visits') &&
            echo "$$(id -un) in $$PWD: visit $${visits#:}" | tee last-visit
        done
    user: nobody
    working_dir: /tmp
    tmpfs:
      - /tmp
    env_file: settings.env
    extra_hosts:
      - www.example.test:172.29.53.10
    networks: [front, back]
    depends_on:
      web:
        condition: service_healthy
      redis:
        condition: service_healthy
    healthcheck:
      test: test -s last-visit
      interval: 2s
      start_period: 10s

networks:
  front:
    ipam:
      config:
        - subnet: 172.29.53.0/24
  back:
    internal: true
