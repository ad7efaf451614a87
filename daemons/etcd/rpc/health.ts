import { Health, HealthCheckResponse_ServingStatus as Serving } from '#lib/etcd/v3/generated/health_pb.js'
import { CODE, Status } from '#lib/grpc/status.ts'
import { decode, encode, type MethodsOf, unary } from './method.ts'

const UNKNOWN_SERVICE = new Status(CODE.notFound, 'unknown service')

/** `healthService` makes gRPC's standard health checks. They know only the server as a whole, whose name is ''. */
export function healthService(): MethodsOf<typeof Health> {
  const { check, watch } = Health.method
  return {
    check: unary(check, ({ service }, answer) =>
      answer(service === '' ? { status: Serving.SERVING } : UNKNOWN_SERVICE),
    ),
    watch: {
      takes: 'one',
      run(bytes, call) {
        const status = decode(watch.input, bytes).service === '' ? Serving.SERVING : Serving.SERVICE_UNKNOWN
        call.send(encode(watch.output, { status }))
      },
    },
  }
}
