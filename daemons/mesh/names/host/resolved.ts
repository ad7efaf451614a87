// systemd-resolved answers all questions of the machine and its containers, and passes on only those for our domain.
// So other names work while meshd is dead. Any listener on port 53 would keep `docker run -p 53:53/udp` from binding
// it, so resolved listens on another port, to which the firewall translates.

import { Turns } from '#lib/turns.ts'
import { DNS_ADDRESS, DNS_PORT } from '../../kernel/firewall.ts'
import { outputOf, type Tool } from '../../kernel/host/tool.ts'
import { LINK } from '../../kernel/table.ts'
import { DOMAIN } from '../name.ts'
import { putFile, textIn } from './files.ts'

/** `Resolved` keeps systemd-resolved set up for the mesh's names. */
export class Resolved {
  readonly #root: string
  readonly #tool: Tool
  readonly #turns = new Turns()
  #isReloadDue = false
  #isSetUp = false

  constructor(root: string, tool: Tool) {
    this.#root = root
    this.#tool = tool
  }

  /** Runs the commands the first time, and again when resolved has lost the domain, as with a new link. */
  async mend(dnsPort: number): Promise<void> {
    await this.#turns.take(() => this.#mend(dnsPort))
  }

  async #mend(dnsPort: number): Promise<void> {
    // Without the last line, resolved refuses a name that has no dot, and asks no server.
    const dropIn = `[Resolve]\nDNSStubListenerExtra=${DNS_ADDRESS}:${DNS_PORT}\nResolveUnicastSingleLabel=yes\n`
    if (await putFile(`${this.#root}/run/systemd/resolved.conf.d/mesh.conf`, dropIn)) this.#isReloadDue = true
    const search = /^search (.*)/m.exec(await textIn(`${this.#root}/run/systemd/resolve/resolv.conf`))?.[1]
    const hasDomain = search?.split(' ').includes(DOMAIN) === true
    // The domain is set last. Without it, an earlier meshd may have died before its reload.
    if (this.#isReloadDue || !hasDomain) {
      this.#isSetUp = false
      await outputOf(this.#tool, 'systemctl', ['reload', 'systemd-resolved.service'])
      this.#isReloadDue = false
    }
    if (this.#isSetUp) return
    // A link with a server and no such setting would get the questions for all domains.
    await outputOf(this.#tool, 'resolvectl', ['default-route', LINK, 'no'])
    await outputOf(this.#tool, 'resolvectl', ['dns', LINK, `127.0.0.1:${dnsPort}`])
    await outputOf(this.#tool, 'resolvectl', ['domain', LINK, DOMAIN])
    this.#isSetUp = true
  }
}
