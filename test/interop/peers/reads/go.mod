module gantry/peers/reads

go 1.27
