/** What must hold for queue jobs between any two commands. It reads only the jobs' records, and not the index of dependencies. */
import { findQueues } from '../../../../lib/features/queues/leader/problems.js'
import { isFinished, type JobRecord, jobKey, jobStates } from '../../../../lib/model/apps/queue.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'

export function allJobs({ queues }: StoreView): readonly JobRecord[] {
  return [...queues.all()].flatMap(({ name }) =>
    jobStates.flatMap((state) => queues.index(name).slice(state, Number.POSITIVE_INFINITY)),
  )
}

export function flowViolations(view: StoreView): readonly string[] {
  const jobs = allJobs(view)
  const byKey = new Map(jobs.map((job) => [jobKey(job.queue, job.id), job]))
  const afterOf = (job: JobRecord | undefined) => (job?.state === 'cancelled' ? [] : (job?.flow?.after ?? []))
  const problems = [...findQueues({ view, nowMs: 0, workersOf: () => 1, hasBlockedWorker: () => false } as never)].map(
    ({ id }) => id,
  )
  const violations: string[] = []
  for (const [key, job] of byKey) {
    const report = (what: string) => violations.push(`${job.queue}/${job.id} ${what}`)
    const dependencies = afterOf(job).map(([key, ignores]) => ({ job: byKey.get(key), ignores }))
    if (dependencies.some((each) => each.job === undefined)) report('has lost a dependency')
    const reached = new Set(afterOf(job).map(([each]) => each))
    for (const each of reached) for (const [next] of afterOf(byKey.get(each))) reached.add(next)
    if (reached.has(key)) report('waits for itself')
    const isOpen = (other: JobRecord | undefined) => other !== undefined && (!isFinished(other) || other.hold !== undefined)
    const inLine = jobs.filter(
      (other) =>
        job.group !== '' &&
        other !== job &&
        other.queue === job.queue &&
        (other.hold?.group === job.group ||
          (other.group === job.group && !isFinished(other) && !other.flow?.isHeld && other.seq < job.seq)),
    )
    if (job.state !== 'blocked' && job.flow?.isHeld) report(`is held, but ${job.state}`)
    if (job.state !== 'blocked' && !isFinished(job) && inLine.length > 0) report('has overtaken its group')
    if (job.state !== 'blocked' || job.hold !== undefined) continue
    const hasFailed = dependencies.some((each) => !isOpen(each.job) && each.job?.state !== 'completed' && !each.ignores)
    const hasCause = job.flow?.isHeld ? hasFailed || dependencies.some((each) => isOpen(each.job)) : inLine.length > 0
    if (!hasCause) report('is blocked without a cause')
    if (job.flow?.isHeld && hasFailed && !problems.includes(`queue/dependencies/default/${job.queue}`))
      report('is stuck without a problem')
  }
  const needed = new Set(jobs.flatMap((job) => afterOf(job).map(([key]) => key)))
  const spent = [...byKey].filter(([key, job]) => /completed|cancelled/.test(job.state) && !job.hold && !needed.has(key))
  if (spent.length !== view.queues.spent.jobs.of(undefined)) violations.push('the evictable jobs are miscounted')
  return violations
}
