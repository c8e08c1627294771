/** Tests the advice in the errors of the host's network programs. A script plays the program. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { runNetTool } from '../../../../lib/runtime/drivers/net-tools.js'
import { needsPrograms } from '../../../support/programs.js'

t.test('the advice for a denied iptables fits its backend', needsPrograms('sh'), async (t) => {
  const program = join(t.testdir(), 'iptables-save')
  writeFileSync(program, '#!/bin/sh\necho "$1" >&2; exit 1\n', { mode: 0o755 })
  for (const [stderr, advice] of [
    ['Failed to list table names in /proc/net/ip_tables_names: Permission denied', /iptables-nft/],
    ["Fatal: can't open lock file /run/xtables.lock: Permission denied", /iptables-nft/],
    ['iptables-save v1.8.9 (legacy): Cannot initialize: Permission denied (you must be root)', /iptables-nft/],
    ['iptables-save v1.8.9 (nf_tables): Could not fetch rule set generation id: Permission denied', /with CAP_NET_ADMIN/],
  ] as const)
    await t.rejects(runNetTool(program, [stderr]), advice, stderr)
})
