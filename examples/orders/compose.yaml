# The order system in containers. `../compose/images postgres redis nginx python` builds the images.
x-database: &database
  PGSERVICEFILE: /run/secrets/pg_service
  PGSERVICE: shop

x-app: &app
  image: splitbrain-example/python
  restart: unless-stopped
  working_dir: /app
  volumes:
    - .:/app:ro
  environment:
    <<: *database
    PYTHONUNBUFFERED: "1"
    BUG: ${BUG:-}
  secrets: [pg_service]

services:
  db:
    image: splitbrain-example/postgres
    restart: unless-stopped
    environment:
      POSTGRES_USER: shop
      POSTGRES_DB: postgres
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes:
      - db-data:/var/lib/postgresql/data
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -h 127.0.0.1 -U shop -d postgres"]
      interval: 2s
      timeout: 3s
      retries: 5
      start_period: 60s

  migrate:
    image: splitbrain-example/postgres
    command: >
      sh -c "psql -c 'TABLE accounts' >/dev/null 2>&1 ||
      psql -v ON_ERROR_STOP=1 --single-transaction -f /schema.sql"
    environment:
      <<: *database
      PGHOST: db
    secrets: [pg_service]
    volumes:
      - ./schema.sql:/schema.sql:ro
    depends_on:
      db:
        condition: service_healthy

  queue:
    image: splitbrain-example/redis
    restart: unless-stopped
    healthcheck:
      test: ["CMD", "redis-cli", "ping"]
      interval: 2s

  api:
    <<: *app
    command: python3 -m uvicorn api:app --host 0.0.0.0 --no-access-log
    deploy:
      replicas: 2
    depends_on:
      migrate:
        condition: service_completed_successfully
    healthcheck:
      test: ["CMD", "bash", "-c", ": </dev/tcp/127.0.0.1/8000"]
      interval: 2s
      start_period: 30s

  worker:
    <<: *app
    command: python3 worker.py
    stop_signal: SIGINT
    depends_on:
      migrate:
        condition: service_completed_successfully
      queue:
        condition: service_healthy

  proxy:
    image: splitbrain-example/nginx
    restart: unless-stopped
    ports:
      - "127.0.0.1:${PORT:-8080}:8080"
    volumes:
      - ./proxy.conf:/etc/nginx/conf.d/default.conf:ro
    depends_on:
      api:
        condition: service_healthy

volumes:
  db-data:

secrets:
  db_password:
    file: secrets/db_password.txt
  pg_service:
    file: secrets/pg_service.conf

# Docker ignores this part. `splitbrain run compose.yaml` adds it to its own faults and checks.
x-splitbrain:
  tools: api
  drivers:
    shop:
      command: python3 shop.py http://proxy:8080 {number}
      replicas: 3
      run: until-stopped
  properties:
    charged-once:
      always: python3 audit.py money
    shipped-once:
      eventually: python3 audit.py shipped
