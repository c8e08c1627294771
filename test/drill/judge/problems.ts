/** The promise of candour, second half: when all is well, the list of problems is empty. Pure. */

export interface Listed {
  readonly id: string
  readonly kind: string
  readonly title: string
  readonly detail: string
}

/** These stay true when the shop is well: an update or a move has failed, or the drill's machine is busy. */
const lasting = /^(rollout\/.* was rolled back|volume\/.* has failed|host\/\w+\/log .*)$/
/** These end by themselves, but later than a step does: with the next run, copy, check or upgraded peer, or when errors leave their window. */
const passing = ['job', 'route', 'copies', 'host', 'releases']

/** The first problem that the list should not have, after a step or at the end of the year. */
export function findFalseAlarm(problems: readonly Listed[], when: 'after a step' | 'at the end'): string | undefined {
  const alarm = problems.find(
    ({ id, kind, title }) => !lasting.test(`${id} ${title}`) && !(when === 'after a step' && passing.includes(kind)),
  )
  return alarm && `all is well, but the list of problems says: ${alarm.title}: ${alarm.detail}`
}
