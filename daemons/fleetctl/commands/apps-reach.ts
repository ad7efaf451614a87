import { CONSENT_FLAGS } from '#lib/cli/consent.ts'
import type { Command } from '../command.ts'
import { SSH_PORT } from './there.ts'

export const REACH_COMMANDS: readonly Omit<Command, 'run'>[] = [
  {
    name: 'port-forward',
    effect: 'runs',
    summary: 'Reach a port of a service from this computer',
    usage: 'APP SERVICE [LOCAL:]PORT...',
    description: `Listens on 127.0.0.1 until Ctrl-C, and leads each connection by SSH to a healthy instance. The service need not
publish the port. It goes on through roll-outs and restarts of machines. With a LOCAL of 0 it takes a free port.

fleetctl port-forward shop db 15432:5432
fleetctl port-forward shop web 8000 0:9229`,
    flags: [SSH_PORT],
  },
  {
    name: 'cp',
    effect: 'changes',
    summary: "Copy a file or folder from or to a service's container",
    usage: 'APP SOURCE TARGET',
    description: `One of SOURCE and TARGET is SERVICE:PATH, and the other is on this computer, or - for a tar. As with docker cp, the
copy goes into a TARGET that is a folder, FOLDER/. means what is in FOLDER, and files of the same name are replaced.
A file that you copy into a container is lost with it, unless it lies in a volume.

fleetctl cp shop web:/app/report.csv .
fleetctl cp --chown 1000:1000 shop pictures/. web:/app/uploads
fleetctl cp shop web:/app/uploads - | gzip > uploads.tar.gz`,
    flags: [
      { names: ['index'], type: 'uint', placeholder: 'N', usage: 'in this instance; 0 takes any' },
      { names: ['follow-link', 'L'], type: 'bool', usage: 'if SOURCE is a link, copy what it points to' },
      {
        names: ['chown'],
        type: 'string',
        placeholder: 'UID[:GID]',
        usage: 'the owner of the files in the container; default: root',
      },
      ...CONSENT_FLAGS,
      SSH_PORT,
    ],
  },
]
