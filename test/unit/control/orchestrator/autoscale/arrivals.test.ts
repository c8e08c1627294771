/**
 * Compares skein's autoscaler with a model of Kubernetes' HorizontalPodAutoscaler (HPA). `replay` feeds request arrival times to
 * a scaler, and returns the seconds in which the ready replicas were overloaded and the replica-seconds used.
 */
import t from 'tap'
import { hpaScaler, lacksTrace, readArrivals, replay, skeinScaler } from './arrivals.js'

t.test('the model of the HPA doubles once a period, and its replicas take ten seconds to start', async (t) => {
  // 100 arrivals a second need 15 ready replicas. The counts are 5, 10 and 20 from the seconds 15, 30 and 45.
  const steady = Array.from({ length: 12_000 }, (_, at) => at * 10)
  t.strictSame(replay(steady, hpaScaler()), { overloadedSeconds: 55, replicaSeconds: 15 * (1 + 5 + 10) + 75 * 20 })
})

t.test(
  "in Azure's hour of arrivals, skein is overloaded for at most half as long as the HPA",
  { skip: lacksTrace },
  async (t) => {
    const arrivals = readArrivals()
    const [skein, hpa] = [replay(arrivals, skeinScaler()), replay(arrivals, hpaScaler())]
    t.equal(arrivals.length, 8_819)
    t.ok(2 * skein.overloadedSeconds <= hpa.overloadedSeconds, JSON.stringify({ skein, hpa }))
    // bench/RESULTS.md states these figures.
    t.strictSame(skein, { overloadedSeconds: 18, replicaSeconds: 20_944 })
    t.strictSame(hpa, { overloadedSeconds: 108, replicaSeconds: 10_398 })
  },
)
