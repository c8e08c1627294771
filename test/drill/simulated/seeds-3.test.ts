import { holdSeeds } from './hold-seeds.js'

holdSeeds(66, 110)
