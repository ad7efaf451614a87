// Small projects, and what is observed of each. The same script observes both Compose's containers and the cluster's.

export interface Project {
  services: Record<string, object>
  /** The other keys of the Compose file. */
  top?: object
  /** A script that makes the project's files, as root. */
  prepare?: string
  /** A script that calls `see NAME VALUE`. shell.ts has the functions that it may use. */
  observe: string
}

export const TRACE = '/run/trace:/trace'
/** `sh` returns a command that runs a script. */
export const sh = (script: string): string[] => ['sh', '-c', script.replaceAll('$', () => '$$')]
/** `busybox` returns a service that runs a script. */
export const busybox = (script = 'exec sleep 1d', more: object = {}): object => ({
  image: 'busybox',
  init: true,
  command: sh(script),
  ...more,
})
const httpd = (word: string, more: object = {}): object =>
  busybox(`echo ${word} > /tmp/index.html; exec httpd -f -p 8080 -h /tmp`, more)
const check = (test: string, more: object = {}): object => ({ test, interval: '15s', retries: 1, ...more })
/** It notes each start, and ends with the status that is written into its file. */
const obedient = (name: string, more: object = {}): object =>
  busybox(`mkfifo /tmp/end; echo started >> /trace/${name}; read status < /tmp/end; exit $status`, {
    volumes: [TRACE],
    ...more,
  })

const SURROUNDINGS = `
  see user "$(id)"; see folder "$PWD"; see domain "$(cat /proc/sys/kernel/domainname)"; see umask "$(umask)"
  see environment "$(env | grep -v -e ^HOSTNAME= -e ^SHLVL= | sort)"
  see 'first process' "$(cat /proc/1/comm)"
  for field in CapEff CapBnd NoNewPrivs Seccomp; do see $field "$(grep ^$field: /proc/self/status)"; done
  see 'open files' "$(ulimit -Sn) $(ulimit -Hn)"; see shm "$(df /dev/shm | awk 'END { print $2 }')"
  see 'oom score' "$(cat /proc/self/oom_score_adj)"; see somaxconn "$(cat /proc/sys/net/core/somaxconn)"
  see 'writes to /' "$(writes /)"; see interfaces "$(ls /sys/class/net | grep -e ^lo -e ^eth -e ^docker0)"`
const LIMITS = `
  for file in memory.max memory.swap.max memory.low cpu.max cpu.weight cpuset.cpus pids.max; do
    see $file "$(cat /sys/fs/cgroup/$file)"
  done`
const OWNERS = (...paths: string[]): string => `
  for path in ${paths.join(' ')}; do
    see "$path: owner" "$(stat -c %u:%g $path)"; see "$path: mode" "$(stat -c %A $path)"
    if [ -d $path ]; then see "$path: writes" "$(writes $path)"; else see "$path: reads" "$(cat $path 2>&-)"; fi
  done`
const LOOKUPS = (...names: string[]): string => `
  for name in ${names.join(' ')}; do
    see "glibc finds $name" "$(get $name)"
    see "musl finds $name" "$(get $(/musl/musl /musl/lookup $name | od -An -tu1 | xargs | tr ' ' .))"
  done`

export const PROJECTS: Readonly<Record<string, Project>> = {
  settings: {
    services: {
      narrow: {
        image: 'busybox',
        entrypoint: ['sh', '-c'],
        command: [
          'printf "%s|" "$$0" "$$@" > /scratch/words; tty > /scratch/tty; exec sleep 1d',
          'a b',
          '$$c',
        ],
        environment: { PLAIN: 'a "b" $$c é', EMPTY: '', UNSET: null },
        labels: { colour: 'blue' },
        user: '991:992',
        group_add: ['993'],
        working_dir: '/var/tmp',
        hostname: 'given',
        domainname: 'example.org',
        init: true,
        tty: true,
        read_only: true,
        tmpfs: ['/scratch:size=1m,mode=1777'],
        shm_size: '16m',
        ulimits: { nofile: { soft: 500, hard: 600 } },
        sysctls: { 'net.core.somaxconn': 77 },
        cap_drop: ['ALL'],
        cap_add: ['NET_RAW'],
        security_opt: ['no-new-privileges:true'],
        devices: ['/dev/zero:/dev/nought:r'],
        extra_hosts: ['far:192.0.2.7'],
        pids_limit: 50,
        oom_score_adj: 300,
        mem_limit: '48m',
        memswap_limit: '64m',
        mem_reservation: '16m',
        cpus: 0.9,
        cpu_shares: 512,
        cpuset: '0',
        ipc: 'private',
        cgroup: 'private',
        platform: 'linux/amd64',
        runtime: 'runc',
        pull_policy: 'missing',
        dns_search: ['example.net'],
        dns_opt: ['attempts:1'],
        dns: ['169.254.53.53'],
        stdin_open: true,
        logging: { driver: 'json-file' },
        expose: ['9'],
        attach: false,
        develop: { watch: [] },
      },
      wide: busybox(undefined, {
        privileged: true,
        ...{
          pid: 'host',
          ipc: 'host',
          uts: 'host',
          cgroup: 'host',
          userns_mode: 'host',
          network_mode: 'host',
        },
        deploy: { mode: 'global' },
      }),
      alone: busybox(undefined, {
        network_mode: 'none',
        deploy: {
          resources: { limits: { cpus: '0.8', memory: '40m', pids: 40 }, reservations: { memory: '8m' } },
        },
      }),
      optional: busybox(undefined, { profiles: ['other'] }),
    },
    observe: `
      inside narrow <<'END'
        ${SURROUNDINGS}; ${LIMITS}
        see words "$(cat /scratch/words)"; see terminal "$(cat /scratch/tty)"; see 'host name' "$(hostname)"
        see tmpfs "$(grep ' /scratch ' /proc/mounts)"; see device "$(stat -c '%A %t,%T' /dev/nought)"
        see hosts "$(grep far /etc/hosts)"; see 'search domain' "$(grep -c example.net /etc/resolv.conf)"
END
      inside wide <<'END'
        ${SURROUNDINGS}; see 'host name' "$(hostname)"
        for space in pid ipc uts cgroup net user; do see "$space namespace" "$(readlink /proc/self/ns/$space)"; done
END
      inside alone <<'END'
        ${SURROUNDINGS}; ${LIMITS}; see 'host name' "$(hostname | sed 's/^[0-9a-f]\\{12\\}$/its ID/')"
END
      see label "$(docker inspect -f '{{.Config.Labels.colour}}' $(id_of narrow))"
      see 'another profile runs' "$(id_of optional)"`,
  },

  files: {
    prepare: `
      mkdir uploads shared dropped site
      echo blue > app.conf; echo green > named.conf; echo page > site/index.html; echo word > token
      printf '#!/bin/sh\\necho ran\\n' > site/tool; ln -s index.html site/link
      chmod 600 app.conf named.conf; chmod 755 site/tool; chmod 2770 shared
      chown 991:991 uploads app.conf; chown 65534:65534 dropped named.conf; chown 500:65534 shared`,
    services: {
      number: busybox(undefined, {
        user: '991:991',
        volumes: [
          ...['./uploads:/uploads', './app.conf:/etc/app.conf:ro', './absent:/absent', './site:/site:ro'],
          ...['kept:/kept', 'copied:/var/tmp', '/nameless', '/etc/timezone:/etc/zone:ro'],
          { type: 'tmpfs', target: '/memory', tmpfs: { size: 1 << 20 } },
        ],
        secrets: ['token'],
      }),
      name: busybox(undefined, { user: 'nobody', volumes: ['./shared:/shared', './named.conf:/conf:ro'] }),
      root: busybox(undefined, {
        volumes: ['./dropped:/dropped', './named.conf:/conf:ro', './site:/site'],
        configs: ['inline'],
      }),
    },
    top: {
      volumes: { kept: {}, copied: {} },
      secrets: { token: { file: './token' } },
      configs: { inline: { content: 'written here' } },
    },
    observe: `
      inside number <<'END'
        ${OWNERS('/uploads /etc/app.conf /absent /site /site/link /kept /var/tmp /nameless /memory /run/secrets/token')}
        see tool "$(/site/tool)"; see 'time zone is a file' "$(test -f /etc/zone && echo yes)"
END
      inside name <<'END'
        ${OWNERS('/shared /conf')}
END
      inside root <<'END'
        ${OWNERS('/inline')}; see 'host name' "$(hostname | sed 's/^[0-9a-f]\\{12\\}$/its ID/')"
        see '/site: writes' "$(writes /site)"
        see 'as nobody it reads' "$(su -s /bin/sh nobody -c 'cat /conf' 2>&-)"
        see 'as nobody it writes' "$(su -s /bin/sh nobody -c 'touch /dropped/a && echo yes' 2>&-)"
END`,
  },

  names: {
    services: {
      app: httpd('app', {
        container_name: 'fixed',
        networks: { default: { aliases: ['other', 'app.example.test'] } },
        ports: ['8083:8080', '8084:8080/udp'],
      }),
      pool: httpd('pool', { scale: 2 }),
      client: busybox(undefined, { links: ['app:linked'], volumes: ['/run/musl:/musl:ro'] }),
      asks: {
        image: 'nginx',
        configs: [{ source: 'asks', target: '/etc/nginx/conf.d/default.conf' }],
        ports: ['8081:80'],
      },
    },
    top: {
      configs: {
        asks: {
          content: `server { resolver 127.0.0.11; set $$to app; location / { proxy_pass http://$$to:8080; }
            location /me { return 200 $$remote_addr; } }`,
        },
      },
    },
    observe: `
      inside client <<'END'
        ${LOOKUPS('app APP fixed other linked app.example.test app.')}
        see 'an unknown name' "$(ping -c1 nosuch 2>&1)"; see 'its own name' "$(ping -c1 client | grep -c 'bytes from')"
END
      see instances "$(id_of pool | wc -l)"
      soon 'curl -sm5 localhost:8081/me'
      see "nginx's resolver finds app" "$(curl -sfm30 localhost:8081)"
      see 'a published port' "$(curl -sfm30 localhost:8083)"; see 'a UDP port' "$(docker port $(id_of app) 8080/udp)"
      see "the visitor's address" "$(curl -sm30 172.17.8.101:8081/me | sed 's/^10\\..*/the bridge/')"`,
  },

  front: {
    services: {
      front: httpd('front', { networks: ['proxy'], volumes: ['/run/musl:/musl:ro'] }),
      store: httpd('store'),
    },
    top: { networks: { proxy: { name: 'proxy' } } },
    observe: `
      inside front <<'END'
        ${LOOKUPS('blog')}
END`,
  },

  blog: {
    services: { blog: httpd('blog', { networks: ['proxy', 'theirs'], volumes: ['/run/musl:/musl:ro'] }) },
    top: { networks: { proxy: { external: true }, theirs: { external: true, name: 'front_default' } } },
    observe: `
      inside blog <<'END'
        ${LOOKUPS('front store')}
END
      see 'a container by hand finds blog' "$(docker run --rm --network proxy busybox wget -T9 -qO- blog:8080 2>&-)"`,
  },

  image: {
    prepare: `printf 'FROM busybox\\nENV MADE=here\\nUSER nobody\\nWORKDIR /var\\nSTOPSIGNAL SIGKILL
HEALTHCHECK --interval=5m --start-period=30s CMD true\\nCMD ["sleep", "1d"]\\n' > Dockerfile`,
    services: {
      web: { build: '.', image: 'busybox:shop' },
      worker: { image: 'busybox:shop', command: 'sleep 1d', init: true },
    },
    observe: `
      for service in web worker; do
        inside $service <<'END'
          see variable "$MADE"; see user "$(id -u)"; see folder "$PWD"
END
      done
      see 'one image' "$(docker inspect -f '{{.Image}}' $(id_of web) $(id_of worker) | uniq | wc -l)"
      see 'a rare check is healthy soon' "$(health_of web)"`,
  },

  start: {
    services: {
      db: busybox('sleep 35; echo db >> /trace/order; touch /tmp/up; exec sleep 1d', {
        healthcheck: check('test -e /tmp/up', { start_period: '5m', start_interval: '15s' }),
        volumes: [TRACE, 'db:/data'],
      }),
      job: busybox('echo job >> /trace/order', {
        depends_on: { db: { condition: 'service_healthy' } },
        volumes: [TRACE],
      }),
      last: busybox('echo last >> /trace/order; exec sleep 1d', {
        depends_on: { job: { condition: 'service_completed_successfully' } },
        volumes: [TRACE],
        ports: ['127.0.0.1:9229:9229'],
      }),
    },
    top: { volumes: { db: {} } },
    observe: `soon 'grep last /run/trace/order'; see order "$(cat /run/trace/order)"`,
  },

  pair: {
    services: {
      one: busybox('until ping -c1 two; do sleep 10; done; touch /tmp/up; exec sleep 1d', {
        healthcheck: check('test -e /tmp/up'),
      }),
      two: busybox('until ping -c1 one; do sleep 10; done; touch /tmp/up; exec sleep 1d', {
        healthcheck: check('test -e /tmp/up'),
        depends_on: ['one'],
      }),
    },
    observe: `soon '[ "$(health_of one) $(health_of two)" = "healthy healthy" ]' 90
      see health "$(health_of one) $(health_of two)"`,
  },

  health: {
    services: {
      data: httpd('data', { healthcheck: check('test ! -e /tmp/sick'), volumes: ['data:/data'] }),
      bare: httpd('bare', { healthcheck: check('test ! -e /tmp/sick') }),
    },
    top: { volumes: { data: {} } },
    observe: `
      data=$(id_of data) bare=$(id_of bare)
      docker exec $data touch /tmp/sick; soon '[ $(health_of data) = unhealthy ]'; sleep 3
      inside bare <<'END'
        see 'finds an unhealthy service' "$(get data)"
END
      docker exec $bare touch /tmp/sick
      see 'an unhealthy one without data is replaced' "$(soon "! id_of bare | grep $bare" 180 && echo yes)"
      see 'an unhealthy one with data stays' "$(id_of data | grep -c $data)"
      docker exec $data rm /tmp/sick
      see 'and recovers' "$(soon '[ $(health_of data) = healthy ]' && echo yes)"`,
  },

  // It runs alone, because it restarts Docker.
  ends: {
    services: {
      always: obedient('always', { restart: 'always' }),
      failure: obedient('failure', { restart: 'on-failure:1' }),
      unsaid: obedient('unsaid'),
      never: obedient('never', { restart: 'no' }),
      seed: busybox('echo started >> /trace/seed', { restart: 'no', volumes: [TRACE] }),
      setup: busybox('echo started >> /trace/setup', { volumes: [TRACE] }),
      signal: busybox(
        'trap "echo USR1 >> /trace/signal; sleep 12; echo finished >> /trace/signal; exit" USR1; sleep 1d & wait',
        { stop_signal: 'SIGUSR1', stop_grace_period: '40s', volumes: [TRACE] },
      ),
    },
    observe: `
      starts() { wc -l < /run/trace/$1; }
      end() { soon "id_of $1 | grep ."; docker exec $(id_of $1) sh -c "echo $2 > /tmp/end"; }
      end never 3; end unsaid 3; end failure 3; end always 0
      soon '[ $(starts always) = 2 -a $(starts failure) = 2 ]'; soon '[ $(starts unsaid) = 2 ]' 30
      for name in never unsaid failure always; do see "starts of $name" $(starts $name); done
      end failure 3; soon '[ $(starts failure) = 3 ]' 90; see 'starts beyond on-failure:1' $(starts failure)
      systemctl restart docker
      see 'signals of a stop' "$(cat /run/trace/signal)"
      soon '[ $(starts always) = 3 ]'; soon '[ $(starts seed) = 2 ]' 20
      for name in always seed setup never; do see "starts of $name, after Docker's restart" $(starts $name); done`,
  },
}
