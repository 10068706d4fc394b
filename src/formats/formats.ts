// SEAM of formats/: formats and names taken from other programs, which the configuration checks and a stage uses. Each
// file stands for itself.
