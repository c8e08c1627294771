import { NestFactory } from '@nestjs/core'
import { createPeer } from 'skein'

const peer = await createPeer()
// recipe cache: skein/keyv
// recipe cache: from 'cache-manager'
// recipe cache: @nestjs/cache-manager
const app = await NestFactory.createApplicationContext(nestModule, { logger: ['error'] })
await app.get(CACHE_MANAGER).set('/', 'page')
console.log(app.get(CACHE_MANAGER).wrap === cache.wrap, await pages.get('/'))
await app.close()
await peer.stop()
