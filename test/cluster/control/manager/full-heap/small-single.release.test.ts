/** Fills one manager with 128 MB of heap. */
import t from 'tap'
import { testFullHeap } from './cases.js'

testFullHeap(t, 128, 1)
