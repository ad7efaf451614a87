import { badAnswerLine } from '#lib/apps/reports.ts'
import type { AnswersBody } from '#lib/apps/shapes.ts'
import { badAnswerOf, routesToShow } from '#lib/apps/status/answers.ts'
import { askRoute } from '../../ingress/host/ask.ts'
import type { AppStore } from '../../store/store.ts'
import type { Route } from './server.ts'

/** A person waits for the end of a deploy. A slower page counts as no error. */
const ANSWER_MS_MAX = 3_000

/** `answersRoute` tells which routes of an app answer 5xx. A first deploy has no old version by which to judge them. */
export function answersRoute(store: Pick<AppStore, 'read'>, nameServer: string): Route {
  const errorsOf = async (name: string): Promise<string[]> => {
    const app = await store.read(name)
    const revision = app?.revisions.get(app.head.target)
    if (revision === undefined) return []
    const asked = routesToShow(revision).map(async route => {
      const answer = await askRoute(nameServer, name, route, ANSWER_MS_MAX)
      const service = revision.services.find(one => one.name === route.service)
      return answer?.kind === 'error' ? [badAnswerLine(badAnswerOf(route, answer, service)!)] : []
    })
    return (await Promise.all(asked)).flat()
  }
  return {
    method: 'GET',
    path: '/v1/apps/*/answers',
    answer: async (exchange, name) => exchange.send({ errors: await errorsOf(name) } satisfies AnswersBody),
  }
}
