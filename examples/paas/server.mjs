import { createPlatform } from './platform.mjs'

const { SKEIN_CONNECT, DOMAIN = 'localhost', PORT = '8000' } = process.env
if (SKEIN_CONNECT === undefined) throw new Error('set SKEIN_CONNECT to a key from: skein access create paas --role admin')

const server = await createPlatform(SKEIN_CONNECT, { domain: DOMAIN })
// Tokens travel in headers, so put a proxy with TLS in front before you listen elsewhere.
server.listen(Number(PORT), '127.0.0.1', () => console.log(`sign up at http://127.0.0.1:${server.address().port}/tenants/NAME`))
