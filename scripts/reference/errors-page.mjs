// The page of error codes, from the members of `ErrorDetail`.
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

const requestIds = [
  '## Request ids',
  'A write with the `requestId`, method and target of an earlier write is a retry. It returns the first outcome, even if its payload has changed. The target is what the call names, such as a service, the keys that a transaction writes, or a queue and its job ids. Name it the same way in a retry.',
  'From feature level 7, a write that reuses the id with another method or target is either carried out, or rejected with `ERR_SKEIN_INVALID_OPTION`, whose `detail.option` is `requestId`. Each namespace has its own ids. To make a handler with several writes repeatable, derive an id for each, such as `invoice-17/revoke/laptop`.',
]

export function errorsPage(items, complain) {
  const [{ members }] = [...items.values()].find(({ name }) => name === 'ErrorDetail').declarations
  const rows = members.map((member) => {
    const { text } = commentOf(member)
    if (text === '') complain(`${member.name.text} has no description`)
    const fields = member.type.members?.flatMap(({ name }) => (name === undefined ? [] : [`\`${name.text}\``])) ?? []
    return [`\`${member.name.text}\``, prose(text, 'errors.md'), fields.join(', ')]
  })
  return pageOf([
    '# Errors',
    generatedNote,
    'Every error of skein is a `SkeinError`. Its `code` says what went wrong, and its `detail` has the fields in the last column.',
    example,
    table(['code', 'what it means', 'detail'], rows),
    ...requestIds,
  ])
}
