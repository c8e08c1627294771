// The page of error codes, from the members of `ErrorDetail`.
import { adviceOf, reasonsByCode } from '../../dist/lib/base/error-advice.js'
import { generatedNote, pageOf, prose, table } from './markdown.mjs'
import { commentOf } from './program.mjs'

const example = `\`\`\`js
import { isSkeinError } from 'skein'

try {
  await peer.services.get('web')
} catch (error) {
  if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
  console.log(error.detail.kind, error.detail.ref) // service web
}
\`\`\``

const retrying = [
  '## When to retry',
  table(
    ['retry', 'what to do'],
    [
      [
        'yes',
        'This attempt changed nothing. Retry with backoff and the same `requestId`, unless you have stopped the peer or client yourself.',
      ],
      [
        'same id',
        'A write may have been applied. Retry only with the same `requestId`, and mind [the exceptions](#calls-that-a-retry-may-apply-twice).',
      ],
      [
        'later',
        'The obstacle usually passes by itself. Retry a limited number of times, with a new `requestId`, because a refusal may be remembered.',
      ],
      ['no', 'Fix the cause or change the request first, and use a new `requestId`.'],
      ['by reason', 'See [the reasons](#reasons).'],
    ],
  ),
]

const requestIds = [
  '## Request ids',
  'A write with the `requestId`, method and target of an earlier write is a retry. It returns the first outcome, even if its payload has changed. The target is what the call names, such as a service, the keys that a transaction writes, or a queue and its job ids. Name it the same way in a retry.',
  'A write that reuses the id with another method or target is either carried out, or rejected with `ERR_SKEIN_INVALID_OPTION`, whose `detail.option` is `requestId`. Each namespace has its own ids. To make a handler with several writes repeatable, derive an id for each, such as `invoice-17/revoke/laptop`.',
  '### Calls that a retry may apply twice',
  'For these calls, `detail.requestId` does not prevent a second effect, and the message says so.',
  table(
    ['call', 'how to avoid a second effect'],
    [
      [
        '`stacks.rollback`, `stacks.restart`, `stacks.remove` and `Raft.apply`, without a `requestId`',
        'Pass your own `requestId` from the first attempt on.',
      ],
      [
        "a queue's `add` that was batched with others, or an `addMany` that was split, once the job is no longer retained",
        'Retry at once, and retain finished jobs. An `add` with your own `requestId` is never batched.',
      ],
      ['`RaftRunner.propose`', 'Put an id in the command, and let your state machine skip a repeat.'],
      ['`RaftRunner.changeConf`', 'Check `status().conf` first. The methods of `Raft` that change members are safe to repeat.'],
      ['`broadcast`', 'Put an id in the message, and let subscribers skip a repeat.'],
      ["a cache's writes", "A repeat matters only if it overwrites another caller's write. Use a lock to order them."],
      [
        '`stacks.deploy`, `stacks.run`, `volumes.import`, `rebuild.restoreVolume`, `tasks.signal`, `duties.evict`, `certificates.renew`, `webhook.test`',
        'Check whether the first attempt has taken effect. The message says where.',
      ],
    ],
  ),
]

export function errorsPage(items, complain) {
  const [{ members }] = [...items.values()].find(({ name }) => name === 'ErrorDetail').declarations
  const rows = members.map((member) => {
    const { text } = commentOf(member)
    if (text === '') complain(`${member.name.text} has no description`)
    const fields = member.type.members?.flatMap(({ name }) => (name === undefined ? [] : [`\`${name.text}\``])) ?? []
    return [`\`${member.name.text}\``, prose(text, 'errors.md'), adviceOf(member.name.text), fields.join(', ')]
  })
  return pageOf([
    '# Errors',
    generatedNote,
    'Every error of skein is a `SkeinError`. Its `code` says what went wrong, and its `detail` has the fields in the last column.',
    example,
    table(['code', 'what it means', 'retry', 'detail'], rows),
    ...retrying,
    '## Reasons',
    'These codes have several causes, which `detail.reason` distinguishes. During an upgrade, the reason can be missing or unknown to your program. Do not retry in either case.',
    ...Object.entries(reasonsByCode).flatMap(([code, reasons]) => [
      `### ${code}`,
      table(
        ['reason', 'what it means', 'retry'],
        Object.entries(reasons).map(([reason, [advice, meaning]]) => [`\`${reason}\``, meaning, advice]),
      ),
    ]),
    ...requestIds,
  ])
}
