import { createPeer } from 'skein'
import { createQueue } from 'skein/queue'
import { tour } from './tour.cjs'

console.log(JSON.stringify([await tour({ createPeer, createQueue }, false), await tour({ createPeer, createQueue }, true)]))
