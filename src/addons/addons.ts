// Optional features that observe or transform messages, one folder each. gateway/ loads a feature when the
// configuration enables it. They use the broker through its seam and do not depend on each other, but share sink/.
