// Formats that both the configuration and another folder must understand, such as password hashes, mosquitto's file of
// accounts, and the rows of tables. The files are mostly independent, so open the one that is named after your format.
