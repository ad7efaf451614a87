/**
 * `Route` chooses the URL at which a peer is dialled.
 *
 * An operator changes a member's URL before the member moves, or mistypes it. If that cut the member off, a cluster of
 * two could not even undo the change. So the URL that answered last stays in use until a listed one has answered.
 */
export class Route {
  /** The URL to dial next; '' if there is none. */
  next: string
  /** The URL that answered last; '' before the first. */
  reached = ''
  #listed: readonly string[]

  constructor(urls: readonly string[]) {
    this.#listed = urls
    this.next = urls[0] ?? ''
  }

  /** The peer last answered at a URL that the cluster no longer lists. */
  get isOutdated(): boolean {
    return this.reached !== '' && !this.#listed.includes(this.reached)
  }

  /** `list` replaces the listed URLs. */
  list(urls: readonly string[]): void {
    this.#listed = urls
    this.#prefer(urls.includes(this.reached) ? this.reached : this.next)
  }

  answered(url: string): void {
    this.reached = url
    this.#prefer(url)
  }

  /** `failed` moves on to the next URL. The outdated one has its turn only while there is no connection to it. */
  failed(url: string, isConnected: boolean): void {
    const urls = this.isOutdated && !isConnected ? [...this.#listed, this.reached] : this.#listed
    this.next = urls[(urls.indexOf(url) + 1) % urls.length] ?? ''
  }

  #prefer(url: string): void {
    this.next = this.#listed.includes(url) ? url : (this.#listed[0] ?? '')
  }
}
