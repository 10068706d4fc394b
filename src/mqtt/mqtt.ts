// SEAM of mqtt/: the vocabulary of MQTT 3.1, 3.1.1 and 5.0 as pure data and functions: packets, properties, reason
// codes, topics, messages. Knows no bytes (codec/) and no connections (transport/). Import from where a thing is made.
