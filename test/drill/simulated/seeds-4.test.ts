import { holdSeeds } from './hold-seeds.js'

holdSeeds(111, 155)
