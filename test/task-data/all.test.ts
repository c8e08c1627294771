import { holdInvariants } from './hold.js'
import { allCases } from './play.js'

holdInvariants(allCases)
