/**
 * Tests that `skein server add` can resume from any point. The command is killed after each new remote script and each new
 * progress line, and is rerun until it succeeds. The three servers run real systemd and sshd.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { outcomeOf, serversBlocker } from '../../../support/servers.js'
import { roles, startTestServers } from './support.js'

const [skip, timeout] = [serversBlocker() ?? false, 840_000]
t.setTimeout(timeout)
/** Far more than the command has steps. */
const killsMax = 100

/**
 * A wrapper for ssh that kills the whole command after each remote script that it has not seen before. The checksum leaves out
 * the process id with which the command claims a server, because that differs on every attempt.
 */
const killingSsh = `#!/bin/sh
PATH=\${PATH#*:}
case "$*" in *base64*) ;; *) exec ssh "$@" ;; esac
cat >"$HOME/input.$$"; ssh "$@" <"$HOME/input.$$"; code=$?
sum=$({ head -1 "$HOME/input.$$" | base64 -d | sed 's/skein.upgrade.*//'; tail -n +2 "$HOME/input.$$"; } | cksum | tr -d ' ')
mkdir "$HOME/seen.$sum.$(echo "$*" | grep -o ' -- h.' | tail -c 3)" 2>/dev/null && kill -KILL 0
exit $code
`

t.test('server add resumes after a kill at each step', { skip, timeout }, async (t) => {
  const servers = await startTestServers(t, 3)
  writeFileSync(join(servers.home, 'bin/ssh'), killingSsh, { mode: 0o755 })
  const add = ['skein', 'server', 'add', 'admin@h1', 'admin@h2', 'admin@h3', '-y', '--ssh-config', servers.sshConfig]
  const seen = new Set<string>()
  let kills = 0
  for (; ; kills++) {
    const child = servers.start(add)
    child.stderr.on('data', (chunk) => {
      const news =
        String(chunk)
          .match(/^(?:admin@h\d: |context ).*/gm)
          ?.filter((line) => !seen.has(line)) ?? []
      for (const line of news) seen.add(line)
      if (news.length > 0 && child.pid !== undefined) process.kill(-child.pid, 'SIGKILL')
    })
    const { code, stderr } = await outcomeOf(child)
    if (code === null && kills < killsMax) continue
    t.equal(code, 0, 'the last run succeeds', { story: stderr })
    break
  }
  t.ok(kills >= 12, `${kills} runs were killed`)
  t.equal(await roles(servers), 'h1 manager ready, h2 manager ready, h3 manager ready')
  t.notMatch(readdirSync(tmpdir()).join(), 'skein-ssh-', 'no killed run has left a folder')
  t.equal(JSON.parse(readFileSync(join(servers.home, '.config/skein/contexts.json'), 'utf8')).contexts.length, 1)
})
