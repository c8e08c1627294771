import { holdSeeds } from './hold-seeds.js'

holdSeeds(51, 100)
