import { holdInvariants } from './hold.js'
import { allCases } from './play.js'

// 31 shares no factor with the numbers of operations and variants, so the sample has some of each.
holdInvariants(allCases.filter((_, index) => index % 31 === 0))
