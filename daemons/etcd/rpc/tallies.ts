import type { Method } from '#lib/grpc/call.ts'
import type { Histogram, HistogramFamily, Labels, Metrics, Sample } from '#lib/metrics/metrics.ts'
import type { RpcOptions } from './options.ts'

/** The status codes as Go names them in labels. */
const CODE_NAMES =
  'OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists PermissionDenied ResourceExhausted FailedPrecondition Aborted OutOfRange Unimplemented Internal Unavailable DataLoss Unauthenticated'.split(
    ' ',
  )
/** The original's buckets, in seconds. */
const DURATIONS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]
const ANSWERS_BY_STREAM = /\/(Snapshot|Observe|Watch)$/
/** Clients choose the label `client_api_version`, so its values are bounded. Further ones count as unknown. */
const CLIENT_VERSIONS_MAX = 32
const CLIENT_VERSION_LENGTH_MAX = 32

/** A `Tally` counts the calls of one method. */
export interface Tally {
  readonly labels: Labels
  readonly isStream: boolean
  started: number
  /** By status code. */
  readonly handled: number[]
  received: number
  receivedBytes: number
  sent: number
  sentBytes: number
  readonly durations: Histogram | undefined
}

/** `Tallies` counts calls in plain numbers, and shows them by the names of the original's metrics. */
export class Tallies {
  readonly #tallies: Tally[] = []
  readonly #unknown = { unary: 0, stream: 0 }
  readonly #clients = new Map([['unknown', this.#unknown]])
  readonly #durations: HistogramFamily | undefined

  constructor({ metrics, timesCalls }: RpcOptions) {
    if (metrics === undefined) return
    this.#show(metrics)
    if (timesCalls === true)
      this.#durations = metrics.histograms('grpc_server_handling_seconds', 'Duration of calls.', DURATIONS)
  }

  /** `of` adds the tally of a method. */
  of(path: string, { takes }: Method): Tally {
    const [, service = '', method = ''] = path.split('/')
    const type = takes === 'stream' ? 'bidi_stream' : ANSWERS_BY_STREAM.test(path) ? 'server_stream' : 'unary'
    const labels = { grpc_method: method, grpc_service: service, grpc_type: type }
    const tally: Tally = {
      labels,
      isStream: type !== 'unary',
      started: 0,
      handled: CODE_NAMES.map(() => 0),
      received: 0,
      receivedBytes: 0,
      sent: 0,
      sentBytes: 0,
      durations: this.#durations?.of(labels),
    }
    this.#tallies.push(tally)
    return tally
  }

  /** `countClient` counts a call by the version that its client names. */
  countClient(version: string | undefined, isStream: boolean): void {
    const counts = version === undefined ? this.#unknown : (this.#clients.get(version) ?? this.#add(version))
    if (isStream) counts.stream++
    else counts.unary++
  }

  #show(metrics: Metrics): void {
    const all = this.#tallies
    const each = (count: 'started' | 'received' | 'sent') => (): Sample[] =>
      all.map(tally => ({ labels: tally.labels, value: tally[count] }))
    const sum = (count: 'receivedBytes' | 'sentBytes') => (): Sample[] => [
      { labels: {}, value: all.reduce((total, tally) => total + tally[count], 0) },
    ]
    metrics.total('grpc_server_started_total', 'Calls started.', each('started'))
    metrics.total('grpc_server_msg_received_total', 'Messages received.', each('received'))
    metrics.total('grpc_server_msg_sent_total', 'Messages sent.', each('sent'))
    metrics.total('grpc_server_handled_total', 'Calls ended, by status.', () =>
      all.flatMap(({ labels, handled }) =>
        handled
          .map((value, code) => ({ labels: { grpc_code: CODE_NAMES[code]!, ...labels }, value }))
          .filter(({ value }, code) => value > 0 || code === 0),
      ),
    )
    metrics.total('etcd_network_client_grpc_received_bytes_total', 'Bytes of requests.', sum('receivedBytes'))
    metrics.total('etcd_network_client_grpc_sent_bytes_total', 'Bytes of responses.', sum('sentBytes'))
    metrics.total('etcd_server_client_requests_total', 'Calls, by the version of the client.', () =>
      [...this.#clients].flatMap(([version, counts]) =>
        Object.entries(counts).map(([type, value]) => ({
          labels: { client_api_version: version, type },
          value,
        })),
      ),
    )
  }

  #add(version: string): { unary: number; stream: number } {
    if (this.#clients.size >= CLIENT_VERSIONS_MAX || version.length > CLIENT_VERSION_LENGTH_MAX)
      return this.#unknown
    const counts = { unary: 0, stream: 0 }
    this.#clients.set(version, counts)
    return counts
  }
}
