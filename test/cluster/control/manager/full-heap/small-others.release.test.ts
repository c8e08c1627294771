/** Fills three managers, with 128 MB of heap each, with every kind of data but jobs. */
import t from 'tap'
import { testFullHeap } from './cases.js'

testFullHeap(t, 128, 3, (fill) => !fill.endsWith('jobs'))
