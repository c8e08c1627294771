import t from 'tap'
import { proxyFor } from '../../../../lib/base/net/proxy-settings.js'

t.test('each scheme has its own variable, and lower case wins', async (t) => {
  const env = { HTTP_PROXY: 'plain:3128', https_proxy: 'https://lower', HTTPS_PROXY: 'http://upper' }
  t.equal(proxyFor(new URL('http://a.test'), env), 'http://plain:3128')
  t.equal(proxyFor(new URL('https://a.test'), env), 'https://lower')
  t.equal(proxyFor(new URL('https://a.test'), { HTTP_PROXY: 'http://plain' }), undefined)
})

t.test('loopback and what NO_PROXY lists are reached directly', async (t) => {
  for (const [NO_PROXY, direct, proxied] of [
    ['', 'localhost 127.0.0.2:9000 [::1]', 'a.test 10.0.0.1 localhost.test'],
    ['*', 'a.test 10.0.0.1', ''],
    ['Corp.test, .b.test *.c.test', 'corp.test s3.corp.test. b.test x.b.test x.c.test', 'notcorp.test corp.test.example'],
    ['a.test:9000,b.test:443', 'a.test:9000 b.test', 'a.test b.test:9000'],
    [
      '10.0.0.0/8,192.0.2.1,fd00::/8,[2001:db8::1]:5000',
      '10.9.8.7 192.0.2.1 [fd12::1] [2001:db8::1]:5000',
      '11.0.0.1 [2001:db8::1]',
    ],
    ['10.0.0.0/99,/,0.1,,', '', '10.0.0.1 a.test'],
  ] as const)
    for (const host of `${direct} ${proxied}`.split(' ').filter(Boolean)) {
      const isDirect = proxyFor(new URL(`https://${host}`), { HTTPS_PROXY: 'http://proxy', NO_PROXY }) === undefined
      t.equal(isDirect, direct.split(' ').includes(host), `${host} with NO_PROXY=${NO_PROXY}`)
    }
})
