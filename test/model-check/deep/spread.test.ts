import { holdScope } from '../hold-scope.js'

holdScope('spread', 3)
