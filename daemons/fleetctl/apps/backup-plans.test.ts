import t from 'tap'
import { policyPlan } from './backup-plans.ts'

t.test('the plan of a failover says what it loses, and promises a second only with the log', async t => {
  const planOf = changes => policyPlan('shop', changes).join('\n')
  t.match(planOf({ failover: '5m' }), /since the last backup.*loses about a second.*appctl unfence/s)
  t.match(planOf({ failover: '5m', follow: 'off' }), /since the last backup.*appctl unfence/s)
  t.notMatch(planOf({ failover: '5m', follow: 'off' }), 'a second')
  t.notMatch(planOf({ failover: 'off' }), /loses|unfence/)
})
