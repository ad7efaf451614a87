services:
  front:
    build: ./front
    ports: ["80:80"]
    depends_on: [app]
  app:
    image: miniflux/miniflux
    env_file: reader.env
    healthcheck: { test: [CMD, miniflux, -healthcheck, auto] }
    depends_on: { migrate: { condition: service_completed_successfully } }
  migrate:
    image: miniflux/miniflux
    command: miniflux -migrate
    env_file: reader.env
    depends_on: { db: { condition: service_healthy } }
  db:
    image: postgres:17
    env_file: reader.env
    # An emulated machine may take minutes to make a database.
    healthcheck: { test: pg_isready -h 127.0.0.1, start_period: 5m }
    volumes: ["db:/var/lib/postgresql/data"]
volumes:
  db:
