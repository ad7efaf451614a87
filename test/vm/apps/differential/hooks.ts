// A project with hooks. Each notes in /run/trace that it has run, and what it found.

import { busybox, type Project, sh, TRACE } from './projects.ts'
import { FOLDER } from './shell.ts'

const note = (word: string): string => `echo ${word} >> /trace/order`
const facts = (name: string): string =>
  `{ echo "id $(id -u)"; echo "folder $PWD"; echo "variables $SHARED $OWN"; grep ^CapEff /proc/self/status | tr -d :; } > /trace/${name}`
const hook = (script: string, more: object = {}): object => ({ command: sh(script), ...more })
const OWN = { user: '992', working_dir: '/var', environment: { OWN: 'hook' } }
/** The hooks of `fussy` fail while a file of their name exists. */
const unless = (name: string): object => hook(`${note(name)}; test ! -e /trace/fail-${name}`)

export const HOOK_PROJECTS: Readonly<Record<string, Project>> = {
  hooks: {
    prepare: 'rm -rf /run/trace; mkdir -m 777 /run/trace; install -m 666 /dev/null /run/trace/order',
    top: { volumes: { data: {} } },
    services: {
      db: busybox('echo db > /tmp/index.html; exec httpd -f -p 8080 -h /tmp', {
        healthcheck: {
          test: 'wget -qO- 127.0.0.1:8080',
          interval: '20s',
          timeout: '20s',
          start_period: '5m',
        },
      }),
      web: busybox(`cp /data/made /trace/made; trap '${note('stopped')}; exit' TERM; sleep 1d & wait`, {
        user: '991',
        working_dir: '/tmp',
        environment: { SHARED: 'service', OWN: 'service' },
        volumes: [TRACE, 'data:/data'],
        depends_on: { db: { condition: 'service_healthy' } },
        pre_start: [
          hook(`${note('first')}; wget -qO /data/made db:8080; ${facts('first')}`, { ...OWN, user: 'root' }),
          hook(`${note('second')}; ${facts('second')}`),
        ],
        post_start: [
          hook(`${note('post')}; ${facts('post')}`),
          hook(`${note('own')}; ${facts('own')}`, OWN),
          hook(facts('privileged'), { user: 'root', privileged: true }),
        ],
        pre_stop: [hook(`${note('stop')}; ${facts('stop')}`, OWN)],
        stop_grace_period: '60s',
      }),
    },
    observe: `
      cd ${FOLDER}/hooks
      up() { if [ $side = compose ]; then docker compose --progress quiet up -d "$@"; else fleetctl deploy --yes "$@"; fi; }
      verb() { if [ $side = compose ]; then docker compose --progress quiet $1 $2; else fleetctl $1 hooks $2; fi; }
      order() { see "$1" "$(cat /run/trace/order)"; : > /run/trace/order; }
      fact() { sed -n "s/^$2[[:space:]]*//p" /run/trace/$1; }
      order 'the first start'; see 'the service reads what a step has fetched' "$(cat /run/trace/made)"
      for name in first post own privileged; do
        for what in id folder variables CapEff; do see "$name: $what" "$(fact $name $what)"; done
      done
      see 'a step without a user: id' "$(fact second id)"; see 'a step without a working_dir: folder' "$(fact second folder)"
      see 'a step without variables' "$(fact second variables)"
      up; order 'the same file again'
      verb restart web; order 'a restart'; see 'stop: id' "$(fact stop id)"; see 'stop: folder' "$(fact stop folder)"
      sed -i 's/echo second/echo changed/' compose.yaml; up; order 'a changed step'

      fussy() { cat > compose.yaml <<'END'
${JSON.stringify({
  services: {
    fussy: busybox(undefined, {
      volumes: [TRACE],
      labels: { probe: 'hooks.fussy' },
      restart: 'no',
      pre_start: [unless('one'), unless('two')],
      post_start: [unless('post')],
      pre_stop: [unless('stop')],
    }),
  },
})}
END
      }
      mkdir fussy; cd fussy; fussy
      touch /run/trace/fail-one; up; see 'status after a failed step' $?; order 'a failed step'
      see 'it runs after a failed step' "$(id_of fussy | wc -l)"
      mv /run/trace/fail-one /run/trace/fail-post; up; see 'status after a failed post_start' $?; order 'a failed post_start'
      mv /run/trace/fail-post /run/trace/fail-stop; up; : > /run/trace/order
      if [ $side = compose ]; then docker compose stop; else fleetctl stop fussy; soon 'test -z "$(id_of fussy)"'; fi
      order 'a failed pre_stop'; see 'containers after a failed pre_stop' "$(id_of fussy | wc -l)"
      [ $side = cluster ] || docker compose kill
      cd ..`,
  },
}
