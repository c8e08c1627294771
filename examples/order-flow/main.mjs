import { createPeer } from 'skein'
import { openShop } from './orders.mjs'

await using peer = await createPeer()
const shop = openShop(peer)
shop.work()

const order = await shop.place('order-7', ['book', 'lamp', 'mug'])
await order.result()
