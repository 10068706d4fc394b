// SEAM of base/: the leaf tools that every other folder may use. There is no state here and no import from another
// folder. Each file stands for itself; import from where a thing is made.
