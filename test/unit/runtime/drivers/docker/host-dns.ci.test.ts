import t from 'tap'
import { planOptions, planServers, readHostDns } from '../../../../../lib/runtime/drivers/docker/network/host-dns.js'

t.test('containers get the DNS servers behind systemd-resolved, and the node forwards to loopback servers', async (t) => {
  // Takes `daemon.json`, `/etc/resolv.conf` and the task's own servers. The container queries `next` itself, and the node
  // forwards queries to `forwardTo`.
  const plan = (daemon: string, system: string, own: string[] = []) =>
    planServers(own, false, readHostDns(daemon, system, 'nameserver fd00::1\nnameserver 10.0.0.9'))
  t.same(plan('', 'nameserver 127.0.0.53 # stub'), { next: ['10.0.0.9'], forwardTo: ['127.0.0.53'] })
  t.same(plan('', 'nameserver 127.0.0.1'), { next: [], forwardTo: ['127.0.0.1'] })
  t.same(plan('{', '#nameserver 10.0.0.2\nnameserver 10.0.0.1'), { next: ['10.0.0.1'], forwardTo: [] })
  t.same(plan('{"dns":["10.0.0.3"]}', 'nameserver 127.0.0.53'), { next: ['10.0.0.3'], forwardTo: [] })
  t.same(plan('', 'nameserver 127.0.0.53', ['10.0.0.4']), { next: ['10.0.0.4'], forwardTo: [] })
})

t.test('ndots is taken out of the options, wherever it comes from', async (t) => {
  // With `ndots`, Docker's resolver does not forward names without a dot, such as service names. `plan` returns the container's
  // DNS options without it, or undefined if they need no change.
  const plan = (own: string[], system: string, daemon = '') => planOptions(own, readHostDns(daemon, system, ''))
  t.equal(plan([], 'options edns0'), undefined)
  t.equal(plan(['rotate'], 'options ndots:5'), undefined)
  t.same(plan([], 'options edns0 ndots:0\noptions rotate'), ['edns0', 'rotate'])
  // An empty list would make Docker use the host's options, so the resolver's default stands in.
  t.same(plan(['ndots:1'], ''), ['attempts:2'])
  t.same(plan([], '', '{"dns-opts":["ndots:2 timeout:1"]}'), ['timeout:1'])
})
