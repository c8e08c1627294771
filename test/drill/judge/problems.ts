/** The promise of candour, second half: when all is well, the list of problems is empty. Pure. */

export interface Listed {
  readonly id: string
  readonly kind: string
  readonly title: string
  readonly detail: string
  readonly unknown?: string
}

/** These stay true when the shop is well: an update or a move has failed, faults have been frequent, or the drill's machine is busy. */
const lasting = /^(rollout\/.* was rolled back|volume\/.* has failed|(host\/\w+\/log|lag\/\w+|crashes\/\w+|elections) .*)$/
/** These end by themselves, but later than a step does: with the next run, copy, check or upgraded peer, or when errors leave their window. */
const passing = ['job', 'route', 'copies', 'host', 'releases']

/** The first problem that the list should not have, after a step or at the end of the year. */
export function findFalseAlarm(problems: readonly Listed[], when: 'after a step' | 'at the end'): string | undefined {
  // A task that has crashed twice is watched for a minute. A closed port never ends by itself.
  const isPassing = ({ id, kind, unknown }: Listed): boolean =>
    (passing.includes(kind) && !/^(ports|reach)\//.test(id)) || (kind === 'tasks' && /long enough/.test(unknown ?? ''))
  const alarm = problems.find(
    (each) => !lasting.test(`${each.id} ${each.title}`) && !(when === 'after a step' && isPassing(each)),
  )
  return alarm && `all is well, but the list of problems says: ${alarm.title}: ${alarm.detail}`
}
