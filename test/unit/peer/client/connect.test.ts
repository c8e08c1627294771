import t from 'tap'
import { connect } from '../../../../lib/peer/client/connect.js'

t.test('connect refuses a missing URL or an invalid logger, and names the option', async (t) => {
  await t.rejects(connect(undefined as never), { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'url' } })
  await t.rejects(connect('no join string', { logger: {} as never }), {
    code: 'ERR_SKEIN_INVALID_OPTION',
    detail: { option: 'logger' },
  })
  await t.rejects(connect('no join string', { logger: console }), { code: 'ERR_SKEIN_BAD_JOIN_STRING' })
})

t.test('connect refuses a misspelt option, but accepts undefined and shared options', async (t) => {
  const rejection = { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'singal' }, message: /did you mean signal\?/ }
  await t.rejects(connect('no join string', { singal: new AbortController().signal } as object), rejection)
  for (const o of [{ singal: undefined }, { signal: undefined, deadlineMs: 1_000 }])
    await t.rejects(connect('no join string', o as object), { code: 'ERR_SKEIN_BAD_JOIN_STRING' })
})
