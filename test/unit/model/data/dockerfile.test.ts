/**
 * Tests `readDockerfile`, which finds a Dockerfile's base images, its registries, its `# syntax` frontend, and any syntax that
 * needs BuildKit.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { readDockerfile, withoutFrontend } from '../../../../lib/model/data/dockerfile.js'

t.test("BuildKit's syntax is found, and the shell's own `<<` is not taken for it", async (t) => {
  const cases = {
    'RUN <<EOF\necho\nEOF': 'the heredoc in line 2',
    'run cat > /a <<-"END"\n\tx\n\tEND': 'the heredoc in line 2',
    'RUN cat << EOF\r\nx\r\nEOF\r\n': 'the heredoc in line 2',
    'RUN true && \\\n# a comment\n  cat <<A\nx\nA': 'the heredoc in line 2',
    'ONBUILD COPY <<A /a\nx\nA': 'the heredoc in line 2',
    '\nRUN --mount=type=cache,target=/c true': 'RUN --mount in line 3',
    'COPY --chown=1 --chmod=755 a /': 'COPY --chmod in line 2',
    'ADD --link a /': 'ADD --link in line 2',
    'COPY --from=a --chown=1:1 a /': undefined,
    'RUN echo $((1 << 2))': undefined,
    'RUN echo "a <<EOF"\nEOF': undefined,
    'RUN ls --all': undefined,
    'HEALTHCHECK --interval=1s CMD true': undefined,
    '# RUN --mount=x true': undefined,
  }
  for (const [text, found] of Object.entries(cases)) t.equal(readDockerfile(`FROM a\n${text}`).buildKitSyntax, found, text)
  t.ok(readDockerfile('# escape=`\nFROM a\nRUN `\n --network=none true').buildKitSyntax)
})

t.test('base images are distinguished from stage names, and from the text of a heredoc', async (t) => {
  const text = [
    '\uFEFF# syntax = front.test/end:1',
    'ARG V=1 R="r.test"',
    'FROM $R/node:$V AS Build',
    'COPY <<A /a\nFROM text.test/only\nA',
    'FROM --platform=linux/arm64 arm.test/x',
    'FROM golang AS golang',
    'FROM build AS last',
    'RUN --mount=type=bind,from=tools.test/t,target=/t true',
    'COPY --from=2 a b',
    'FROM scratch',
  ].join('\n')
  // The further arguments are the build args and the target stage.
  const { frontend, bases, registries } = readDockerfile(text, { V: '2' }, 'Last')
  t.equal(frontend, 'front.test/end:1')
  t.same(bases, [{ image: 'r.test/node:2' }, { image: 'golang' }, { image: 'tools.test/t' }])
  t.same(registries, ['r.test', 'arm.test', 'docker.io', 'tools.test', 'front.test'])
  t.same(readDockerfile(text).bases, [], 'the last stage needs no other')
})

t.test('any text can be parsed, and withoutFrontend removes only the syntax directive', async (t) => {
  const words = [
    '# syntax=a/b',
    '# escape=`',
    '#',
    'FROM',
    'RUN',
    'ARG',
    '<<',
    'A',
    '<<A',
    '--from=',
    '--x',
    '\\',
    '`',
    '"',
    "'",
    '$',
  ]
  const texts = fc
    .array(fc.constantFrom(...words, ' ', ' ', '\n', '\n'), { maxLength: 60, size: 'max' })
    .map((all) => all.join(''))
  const property = fc.property(texts, (text) => {
    const [before, after] = [readDockerfile(text), readDockerfile(withoutFrontend(text))]
    return after.frontend === undefined && after.buildKitSyntax === before.buildKitSyntax
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 3_000 }))
})
